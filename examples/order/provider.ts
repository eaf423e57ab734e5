/** The client of the provider that charges, ships and refunds. `PROVIDER_URL` is its address. */

/** How long an order waits for its charge and the provider's webhook. */
export const WAIT_MS = Number(process.env.WAIT_MS ?? 3 * 86_400_000);

interface Context {
  readonly idempotencyKey: string;
  readonly signal: AbortSignal;
}

/** Returns false for a declined card. Any other failure throws, so the step is retried. */
async function post(action: string, order: string, { idempotencyKey, signal }: Context): Promise<boolean> {
  const response = await fetch(`${process.env.PROVIDER_URL}/${action}/${encodeURIComponent(order)}`, {
    method: 'POST',
    headers: { 'idempotency-key': idempotencyKey },
    signal: AbortSignal.any([signal, AbortSignal.timeout(5_000)]),
  });
  await response.text();
  if (action === 'charge' && response.status === 402) return false;
  if (!response.ok) throw new Error(`the provider has answered ${action} with ${response.status}`);
  return true;
}

export const provider = {
  charge: (order: string, context: Context) => post('charge', order, context),
  ship: (order: string, context: Context) => post('ship', order, context),
  /** Returns the order's charge, if there is one. The provider declines a charge that arrives later. */
  refund: (order: string, context: Context) => post('refund', order, context),
};
