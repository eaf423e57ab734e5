import type { Reader } from '../../../src/durable/storage/contract/reader.ts';
import type { Appended } from '../../../src/durable/storage/formats/appended.ts';

/** Reads a key with all its events and receipts, and makes no token invalid. */
export async function wholeValue(reader: Reader, key: string): Promise<unknown> {
  const head = await reader.head(key);
  if (head.hasLists) return head.value;
  return await reader.snapshot!(key, async ({ value, lists }) => {
    if (lists === undefined) return value;
    const whole = { ...(value as Appended), events: [], receipts: [] };
    for await (const page of lists.receipts()) whole.receipts.push(...page);
    for (const [feed, { first }] of whole.feeds.entries())
      for (let from = first; ;) {
        const page = await lists.events({
          feed,
          from,
          to: Number.MAX_SAFE_INTEGER,
          reverse: false,
          limit: 1_000,
        });
        if (page.length === 0) break;
        whole.events.push(...page);
        from = page.at(-1)![1] + 1;
      }
    return whole;
  });
}
