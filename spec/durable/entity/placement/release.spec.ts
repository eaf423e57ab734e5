/** The fence of a rolling upgrade: keys never move to a host with a lower release. */
import { expect, it } from 'vitest';
import { Coordinator } from '../../../../src/durable/entity/placement/coordinator.ts';
import { LOST_MS } from '../../../../src/durable/entity/placement/failure-detector.ts';
import { codeFields, RELEASE, versionIn } from '../../../../src/durable/entity/placement/release.ts';

const ALL = [0, 1, 2, 3];
const NEW = codeFields(1);
/** What a host of 0.3.0 reports for an entity with scopes. */
const OLD = { version: 1.6 };

/** Each host reports twice. Returns the second answers. */
function answers(hosts: Record<string, object & { isLeaving?: boolean }>) {
  const [coordinator, names] = [new Coordinator('id', 0), Object.keys(hosts)];
  const round = (number: number, nowMs: number) =>
    Object.entries(hosts).map(([host, { isLeaving = false, ...room }]) => {
      const report = {
        ...{ host, number, isLeaving, creation: 1, weight: 1, isExpired: false, partSize: 1, table: '' },
        ...{ coordinator: names[0], coordinatorMs: 0, neighbours: names.filter((name) => name !== host) },
        entities: { room: { shards: ALL.length, owned: [], giving: [], given: [], ...room } },
      };
      const around = { nowMs, heard: names, lostAtMs: -LOST_MS, mayGrow: number === 1 };
      const { give, take, stay } = coordinator.renew(
        { ...report, isLeaving: isLeaving && number > 1 },
        around,
      )!;
      return [host, { to: [...new Set(give.map(({ to }) => to))], takes: take.room?.length ?? 0, stay }];
    });
  round(1, 1_000);
  return Object.fromEntries(round(2, 2_000));
}

it('a rebalance moves keys to a higher release, and none back', () => {
  expect(answers({ old: { ...OLD, owned: ALL }, new: NEW }).old.to).toEqual(['new']);
  expect(answers({ new: { ...NEW, owned: ALL }, old: OLD }).new.to).toEqual([]);
});

it('a higher version of the entity does not lift the fence', () => {
  expect(answers({ new: { ...NEW, owned: ALL }, old: { version: 2.6 } }).new.to).toEqual([]);
});

it('a host that leaves gives its keys to a lower release only if no other host is left', () => {
  const leaving = { ...NEW, owned: ALL, isLeaving: true };
  expect(answers({ leaving, old: OLD, new: NEW }).leaving).toMatchObject({ to: ['new'], stay: [] });
  expect(answers({ leaving, old: OLD }).leaving).toMatchObject({ to: ['old'], stay: [] });
});

it('free shards go to the highest release', () => {
  expect(answers({ old: OLD, new: NEW })).toMatchObject({ old: { takes: 0 }, new: { takes: ALL.length } });
});

it('the field release decides beyond the numbers that the tenths of the version can hold', () => {
  const later = { ...NEW, release: 12 };
  expect(answers({ later: { ...later, owned: ALL }, new: NEW }).later.to).toEqual([]);
  expect(answers({ new: { ...NEW, owned: ALL }, later }).new.to).toEqual(['later']);
});

it.each([1, 2, 1_000_000])('a coordinator of 0.3.0 reads the release beside the version %i', (version) => {
  const fields = codeFields(version);
  expect([versionIn(fields), Math.round((fields.version % 1) * 10) + 1]).toEqual([version, RELEASE]);
});
