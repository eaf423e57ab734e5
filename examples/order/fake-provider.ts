/**
 * Stands in for the provider. `POST /ACTION/ORDER` has its effect once for each idempotency key, and
 * `GET /effects/ORDER` lists the effects. The card of an order whose id ends in `declined` is declined.
 * A refund without a charge has no effect, but a charge that arrives after it is declined.
 */
import { createServer, type Server } from 'node:http';

/** @param failureRate - half of the failures come before the effect, and half lose the answer after it */
export function fakeProvider(failureRate = 0.3): Server {
  const effects = new Map<unknown, { action: string; order: string }>();
  const refunded = new Set<string>();
  const actionsOf = (order: string): string[] =>
    [...effects.values()].flatMap((effect) => (effect.order === order ? effect.action : []));
  return createServer(({ method, url, headers }, response) => {
    const [, action = '', order = ''] = url!.split('/');
    if (method === 'GET') return response.end(JSON.stringify(actionsOf(order)));
    if (action === 'charge' && (order.endsWith('declined') || refunded.has(order)))
      return response.writeHead(402).end();
    const dice = Math.random();
    if (dice < failureRate / 2) return response.writeHead(503).end();
    if (action === 'refund') refunded.add(order);
    if (action !== 'refund' || actionsOf(order).includes('charge'))
      effects.set(headers['idempotency-key'], { action, order });
    return dice < failureRate ? response.destroy() : response.end();
  });
}
