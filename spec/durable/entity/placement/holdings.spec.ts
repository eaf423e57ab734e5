import { expect, it } from 'vitest';
import { Holdings } from '../../../../src/durable/entity/placement/holdings.ts';

it('the report of a host does not change after it was sent, even if a shard moves', () => {
  const holdings = new Holdings({ shards: 1_024, version: 1, members: undefined });
  const report = holdings.report();
  holdings.given.push([1, 'b@b.sim']);
  expect(report.given).toEqual([]);
});
