import { onTestFinished, vi } from 'vitest';
import { Router } from '../../../../src/durable/entity/host/routing/router.ts';

/** For this test, senders behave as if a host of 0.3.0 were connected, which holds no receipts. */
export function withOldHost(): void {
  const spy = vi.spyOn(Router.prototype, 'holdsReceipts', 'get').mockReturnValue(false);
  onTestFinished(() => spy.mockRestore());
}
