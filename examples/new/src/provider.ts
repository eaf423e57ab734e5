import { appendFileSync, mkdirSync, readFileSync } from 'node:fs';
import { ReplyError } from 'beamish';

export interface Purchase {
  id: string;
  item: string;
}

/** A service outside of the app. It ignores a request whose idempotency key it has seen before. */
export interface Provider {
  charge(purchase: Purchase, idempotencyKey: string): Promise<void>;
  /** Throws a `ReplyError` if the item is sold out. A step does not retry that error. */
  ship(purchase: Purchase, idempotencyKey: string): Promise<void>;
  /** Undoes whatever has happened for this purchase, which may be nothing, and refuses its later requests. */
  cancel(purchase: Purchase, idempotencyKey: string): Promise<void>;
}

/** Replace it with a real one. Its memory is a file, which all copies of the app on this machine share. */
export const fakeProvider: Provider = {
  charge: (purchase, key) => record('charged', purchase, key),
  async ship(purchase, key) {
    if (purchase.item === 'unicorn') throw new ReplyError('unicorns are sold out');
    await record('shipped', purchase, key);
  },
  cancel: (purchase, key) => record('cancelled', purchase, key),
};

/** Awaits nothing, so that no other request of this process comes between the checks and the write. */
async function record(action: string, { id, item }: Purchase, key: string): Promise<void> {
  mkdirSync('data', { recursive: true });
  const seen = readFileSync('data/provider.log', { encoding: 'utf8', flag: 'a+' });
  const line = `${action} ${JSON.stringify(item)}`;
  if (seen.includes(` ${key}\n`)) return console.log(`The provider has already ${line}`);
  const order = `${JSON.stringify(item)} for ${JSON.stringify(id)}`;
  if (action !== 'cancelled' && seen.includes(`cancelled ${order} `))
    throw new ReplyError(`the purchase ${id} is cancelled`);
  appendFileSync('data/provider.log', `${action} ${order} ${key}\n`);
  console.log(`The provider has ${line}`);
}
