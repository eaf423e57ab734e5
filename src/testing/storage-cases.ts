/**
 * The contract of `Storage` as test cases, for the author of a storage backend. They need no test runner.
 *
 * Most cases are examples of one rule. The last two try random keys and random histories, each from a fixed
 * seed, so a failure repeats.
 */
import assert from 'node:assert/strict';
import { FencedError, messageOf } from '../core/errors.ts';
import type { Storage } from '../durable/storage/index.ts';
import { SeededRandom } from './simulation/seeded-random.ts';

/** One test of a storage backend. */
export interface StorageCase {
  /** The rule, as a sentence. */
  readonly name: string;
  /** Rejects if the storage breaks the rule. */
  readonly run: () => Promise<void>;
}

const DETAILS = { shard: 3, alarm: undefined };

const BEYOND_JSON = {
  map: new Map<unknown, unknown>([[1, new Set(['x'])]]),
  at: new Date(0),
  big: 2n ** 80n,
  bytes: new Uint8Array([0, 255]),
  list: [undefined, -0],
};

/** Keys that file systems, collations and escapes tend to confuse or refuse. */
const HARD_KEYS = [
  '',
  'a',
  'A',
  'a ',
  '.',
  '..',
  '/',
  '~',
  '%',
  '%25',
  '+0041',
  'con',
  '__proto__',
  '\0',
  'é',
  'e\u0301',
  '\ud800',
  '\ufffd',
];

let lastName = 0;
/** Some storages are shared, so each case has its own keys. */
function newName(): string {
  lastName += 1;
  return `room${lastName}-${process.pid}`;
}

function checkFenced(error: unknown): true {
  assert.ok(
    error instanceof FencedError,
    `expected a FencedError for an invalid token, got: ${messageOf(error)}`,
  );
  return true;
}

const refused = (change: Promise<void>): Promise<void> =>
  assert.rejects(change, checkFenced, 'The storage has accepted an invalid token: throw FencedError');

/**
 * Returns the tests that a storage backend must pass. They work with any test runner:
 *
 * ```ts
 * import { test } from 'node:test';
 * import { memory } from 'beamish';
 * import { storageCases } from 'beamish/testing';
 *
 * const storage = memory();
 * for (const { name, run } of storageCases(() => storage)) test(name, run);
 * ```
 *
 * The cases leave keys behind, so start with an empty database. A backend that stores JSON fails only "a
 * storage keeps the values that JSON lacks". Leave that case out if your states and answers are JSON.
 *
 * @param make - returns the storage of one OS process. Each call stands for another one with the same states
 * @param runs - how many random examples each of the last two cases tries. @default 20
 */
export function storageCases(make: () => Storage | Promise<Storage>, runs = 20): StorageCase[] {
  const cases: Record<string, () => Promise<void>> = {
    'a storage returns the state that was saved last': async () => {
      const one = await make();
      const other = await make();
      const key = `${newName()}/1`;
      const { state, token } = await one.open(key);
      assert.equal(state, undefined);
      await one.save(key, { first: true }, token, DETAILS);
      await one.save(key, { second: [null, 'ä'] }, token, DETAILS);
      assert.deepEqual((await other.open(key)).state, { second: [null, 'ä'] });
    },

    'a storage keeps the values that JSON lacks': async () => {
      const one = await make();
      const other = await make();
      const key = `${newName()}/1`;
      await one.save(key, BEYOND_JSON, (await one.open(key)).token, DETAILS);
      const { state } = await other.open(key);
      assert.deepEqual(state, BEYOND_JSON);
      (state as typeof BEYOND_JSON).bytes[0] = 9;
      assert.deepEqual((await other.open(key)).state, BEYOND_JSON);
    },

    'a storage returns a copy, which the caller can change': async () => {
      const storage = await make();
      const key = `${newName()}/1`;
      const given = { list: [1] };
      await storage.save(key, given, (await storage.open(key)).token, DETAILS);
      given.list.push(2);
      const { state } = await storage.open(key);
      (state as typeof given).list.push(3);
      assert.deepEqual((await storage.open(key)).state, { list: [1] });
    },

    'a storage refuses a token after the key was opened again, even if nothing was saved': async () => {
      const one = await make();
      const other = await make();
      const key = `${newName()}/1`;
      const first = await one.open(key);
      const second = await other.open(key);
      await refused(one.save(key, 1, first.token, DETAILS));
      await other.save(key, 2, second.token, DETAILS);
      const third = await one.open(key);
      await refused(other.save(key, 3, second.token, DETAILS));
      await refused(other.remove(key, second.token));
      assert.equal(third.state, 2);
      await one.save(key, 4, third.token, DETAILS);
    },

    'a storage removes a state, and then refuses all earlier tokens': async () => {
      const one = await make();
      const other = await make();
      const name = newName();
      const old = await one.open(`${name}/1`);
      const { token } = await one.open(`${name}/1`);
      await one.save(`${name}/1`, 1, token, { shard: 900, alarm: 5 });
      await one.remove(`${name}/1`, token);
      assert.deepEqual(await other.keys(name), []);
      assert.ok(!(await other.due(900, 10)).includes(`${name}/1`), 'due() returns a removed key');
      for (const invalid of [old.token, token]) await refused(one.save(`${name}/1`, 1, invalid, DETAILS));
      const again = await other.open(`${name}/1`);
      assert.equal(again.state, undefined);
      await refused(one.save(`${name}/1`, 1, token, DETAILS));
      await other.save(`${name}/1`, 2, again.token, DETAILS);
      assert.equal((await one.open(`${name}/1`)).state, 2);
    },

    'a storage lets exactly one program save if many have opened the same key': async () => {
      const key = `${newName()}/1`;
      const programs = await Promise.all(Array.from({ length: 4 }, make));
      for (let round = 0; round < 5; round += 1) {
        const saved = await Promise.all(
          [...programs, ...programs].map(async (storage, i) => {
            const { token } = await storage.open(key);
            return { storage, token, value: `${round} ${i}` };
          }),
        );
        const results = await Promise.allSettled(
          saved.map(({ storage, token, value }) => storage.save(key, value, token, DETAILS)),
        );
        const winners = saved.filter((_, i) => results[i]!.status === 'fulfilled');
        assert.equal(winners.length, 1, `${winners.length} saves have succeeded, and one token is valid`);
        for (const result of results) if (result.status === 'rejected') checkFenced(result.reason);
        assert.equal((await programs[0]!.open(key)).state, winners[0]!.value);
      }
    },

    'a storage never loses an acknowledged save while other programs open the key': async () => {
      const key = `${newName()}/1`;
      const programs = await Promise.all(Array.from({ length: 3 }, make));
      let acknowledged = 0;
      // Each program adds 1 to the saved number until the storage refuses its token.
      await Promise.all(
        programs.map(async (storage) => {
          for (let i = 0; i < 10; i += 1) {
            const { state, token } = await storage.open(key);
            let count = (state as number | undefined) ?? 0;
            try {
              for (let j = 0; j < 3; j += 1) {
                count += 1;
                await storage.save(key, count, token, DETAILS);
                acknowledged += 1;
              }
            } catch (error) {
              checkFenced(error);
            }
          }
        }),
      );
      assert.ok(acknowledged > 0, 'no save has succeeded');
      // The number may be greater, because a storage may write a state and then still refuse the save.
      const saved = (await programs[0]!.open(key)).state as number;
      assert.ok(saved >= acknowledged, `${acknowledged} saves have succeeded, but the state counts ${saved}`);
    },

    'a storage finds the keys of a shard that have an alarm before a given time': async () => {
      const storage = await make();
      const name = newName();
      const tokens = new Map<string, unknown>();
      const save = async (key: string, shard: number, alarm: number | undefined) => {
        const full = `${name}/${key}`;
        if (!tokens.has(full)) tokens.set(full, (await storage.open(full)).token);
        await storage.save(full, key, tokens.get(full), { shard, alarm });
      };
      const due = async (shard: number, until: number) =>
        (await storage.due(shard, until))
          .flatMap((key) => (key.startsWith(`${name}/`) ? [key.slice(name.length + 1)] : []))
          .sort();
      const atMs = 1_767_222_000_000;
      await save('a', 7, atMs);
      await save('b/ü', 7, atMs + 0.5);
      await save('c', 7, undefined);
      await save('d', 8, atMs);
      assert.deepEqual(await due(7, atMs), []);
      assert.deepEqual(await due(7, atMs + 0.25), ['a']);
      assert.deepEqual(await due(7, atMs + 1), ['a', 'b/ü']);
      await save('a', 7, atMs + 100);
      await save('b/ü', 7, undefined);
      assert.deepEqual(await due(7, atMs + 50), []);
      assert.deepEqual(await due(7, atMs + 101), ['a']);
      assert.deepEqual(await due(8, atMs + 1), ['d']);
      await save('e', 1_023, atMs);
      await save('f', 1_022, atMs + 2);
      if (storage.dueShards === undefined) return;
      const shards = await storage.dueShards(atMs + 1);
      assert.deepEqual(
        [8, 1_022, 1_023].filter((shard) => shards.includes(shard)),
        [8, 1_023],
      );
    },

    'a storage lists the keys of one entity that have a state': async () => {
      const storage = await make();
      const name = newName();
      for (const key of [`${name}/a`, `${name}/b/c`, `${name}0/d`, `${name}`, `${name}x/e`])
        await storage.save(key, 1, (await storage.open(key)).token, DETAILS);
      await storage.open(`${name}/opened`);
      assert.deepEqual([...(await storage.keys(name))].sort(), ['a', 'b/c']);
    },

    'a storage saves large states, and distinguishes long keys': async () => {
      const storage = await make();
      const name = newName();
      const long = 'x/'.repeat(5_000);
      const text = 'x'.repeat(3_000_000);
      for (const key of [`${long}1`, `${long}2`])
        await storage.save(`${name}/${key}`, { key, text }, (await storage.open(`${name}/${key}`)).token, {
          shard: 11,
          alarm: 1,
        });
      assert.ok((await storage.due(11, 2)).includes(`${name}/${long}2`), 'due() lacks a long key');
      assert.deepEqual([...(await storage.keys(name))].sort(), [`${long}1`, `${long}2`]);
      const { state } = await storage.open(`${name}/${long}1`);
      assert.equal((state as { key: string }).key, `${long}1`);
      assert.ok((state as { text: string }).text === text, 'a large state has changed');
    },

    'a storage distinguishes all keys, whatever strings they are': async () => {
      const storage = await make();
      await checkKeys(storage, HARD_KEYS);
      await forRandom(runs, randomKeys, (keys) => checkKeys(storage, keys));
    },

    'a storage behaves like a map with one valid token per key': async () => {
      const programs = [await make(), await make()];
      await forRandom(runs, randomSteps, (steps) => checkSteps(programs, steps));
    },
  };
  return Object.entries(cases).map(([name, run]) => ({ name, run }));
}

async function forRandom<T>(
  runs: number,
  makeExample: (random: SeededRandom) => T,
  check: (example: T) => Promise<void>,
): Promise<void> {
  for (let seed = 1; seed <= runs; seed += 1) {
    const example = makeExample(new SeededRandom(seed));
    await check(example).catch((cause: unknown) => {
      throw new Error(`${messageOf(cause)}\nThe example was ${JSON.stringify(example)}`, { cause });
    });
  }
}

/** Any strings, also with half of a surrogate pair. */
function randomKeys(random: SeededRandom): string[] {
  const randomKey = (): string => {
    const highest = [0x7f, 0xffff, 0x10ffff][random.between(0, 2)]!;
    const points = Array.from({ length: random.between(0, 10) }, () => random.between(0, highest));
    return String.fromCodePoint(...points);
  };
  return [...new Set(Array.from({ length: random.between(1, 8) }, randomKey))];
}

async function checkKeys(storage: Storage, keys: readonly string[]): Promise<void> {
  const name = newName();
  const fullKeys = keys.map((key) => `${name}/${key}`);
  for (const [value, key] of fullKeys.entries())
    await storage.save(key, value, (await storage.open(key)).token, { shard: 12, alarm: 1 });
  assert.deepEqual([...(await storage.keys(name))].sort(), [...keys].sort());
  const due = (await storage.due(12, 2)).filter((key) => key.startsWith(`${name}/`));
  assert.deepEqual(due.sort(), [...fullKeys].sort());
  for (const [value, key] of fullKeys.entries()) {
    const { state, token } = await storage.open(key);
    assert.equal(state, value);
    await storage.remove(key, token);
  }
}

/** `age` chooses a token: 0 is that of the latest `open`. */
type Step =
  | { readonly what: 'open'; readonly program: number; readonly key: number }
  | { readonly what: 'save'; readonly age: number; readonly alarm: number | undefined }
  | { readonly what: 'remove'; readonly age: number };

function randomSteps(random: SeededRandom): Step[] {
  return Array.from({ length: random.between(1, 25) }, (): Step => {
    if (random.chance(0.3)) return { what: 'open', program: random.between(0, 1), key: random.between(0, 1) };
    const age = random.between(0, 3);
    if (random.chance(0.3)) return { what: 'remove', age };
    return { what: 'save', age, alarm: random.chance(0.2) ? undefined : random.between(0, 9) };
  });
}

async function checkSteps(programs: readonly Storage[], steps: readonly Step[]): Promise<void> {
  const name = newName();
  const opens: { readonly key: string; readonly token: unknown; readonly storage: Storage }[] = [];
  const valid = new Map<string, (typeof opens)[number]>();
  const states = new Map<string, { readonly value: number; readonly alarm: number | undefined }>();
  for (const [value, step] of steps.entries()) {
    if (step.what === 'open') {
      const key = `${name}/${step.key}`;
      const storage = programs[step.program]!;
      const { state, token } = await storage.open(key);
      assert.equal(state, states.get(key)?.value);
      opens.unshift({ key, token, storage });
      valid.set(key, opens[0]!);
      continue;
    }
    const used = opens[step.age];
    if (used === undefined) continue;
    const { key, token, storage } = used;
    const change =
      step.what === 'save'
        ? storage.save(key, value, token, { shard: 13, alarm: step.alarm })
        : storage.remove(key, token);
    if (valid.get(key) !== used) {
      await refused(change);
      continue;
    }
    await change;
    if (step.what === 'save') states.set(key, { value, alarm: step.alarm });
    else {
      states.delete(key);
      valid.delete(key);
    }
  }
  const due = [...states].flatMap(([key, { alarm }]) => (alarm !== undefined && alarm < 5 ? [key] : []));
  for (const storage of programs) {
    const found = (await storage.due(13, 5)).filter((key) => key.startsWith(`${name}/`));
    assert.deepEqual(found.sort(), due.sort());
    const keys = (await storage.keys(name)).map((key) => `${name}/${key}`);
    assert.deepEqual(keys.sort(), [...states.keys()].sort());
  }
}
