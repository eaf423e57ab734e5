import { FencedError, type Storage } from 'beamish';
import fc from 'fast-check';
import { describe, expect, it } from 'vitest';

const DETAILS = { shard: 3, alarm: undefined };
let last = 0;
/** Some storages are shared, so each test has its own keys. */
const newName = (): string => {
  last += 1;
  return `room${last}-${process.pid}`;
};

/** Any text, also with half of a surrogate pair. */
const anyText = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.array(fc.nat(0xffff)).map((units) => String.fromCharCode(...units)),
  fc.constantFrom(
    'a',
    'A',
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
  ),
);

const VALUE = {
  map: new Map<unknown, unknown>([[1, new Set(['x'])]]),
  at: new Date(0),
  big: 2n ** 80n,
  bytes: new Uint8Array([0, 255]),
  none: undefined,
  list: [null, -0, 'ä'],
};

/**
 * Tests a storage. `open` returns the state of a key, and a token. With this token, a program can save or remove the state, until the key
 * is opened again.
 *
 * @param make - returns the storage for one program. Each call stands for another program that uses the same states.
 * @param runs - how many random examples each of the last two tests tries
 */
export function storageCases(make: () => Storage | Promise<Storage>, runs = 20): void {
  describe('as a storage', () => {
    it('returns the state that was saved last', async () => {
      const [one, other] = [await make(), await make()];
      const key = `${newName()}/1`;
      const { state, token } = await one.open(key);
      expect(state).toBeUndefined();
      await one.save(key, { first: true }, token, DETAILS);
      await one.save(key, VALUE, token, DETAILS);
      expect((await other.open(key)).state).toEqual(VALUE);
    });

    it('returns a copy, which the caller can change', async () => {
      const storage = await make();
      const key = `${newName()}/1`;
      const given = { list: [1], bytes: new Uint8Array([1]) };
      await storage.save(key, given, (await storage.open(key)).token, DETAILS);
      given.list.push(2);
      const { state } = await storage.open(key);
      (state as typeof given).bytes[0] = 9;
      (state as typeof given).list.push(3);
      expect((await storage.open(key)).state).toEqual({ list: [1], bytes: new Uint8Array([1]) });
    });

    it('refuses a token after the key was opened again, even if nothing was saved', async () => {
      const [one, other] = [await make(), await make()];
      const key = `${newName()}/1`;
      const first = await one.open(key);
      const second = await other.open(key);
      await expect(one.save(key, 1, first.token, DETAILS)).rejects.toThrow(FencedError);
      await other.save(key, 2, second.token, DETAILS);
      const third = await one.open(key);
      await expect(other.save(key, 3, second.token, DETAILS)).rejects.toThrow(FencedError);
      await expect(other.remove(key, second.token)).rejects.toThrow(FencedError);
      expect(third.state).toBe(2);
      await one.save(key, 4, third.token, DETAILS);
    });

    it('removes a state, and then refuses all earlier tokens', async () => {
      const [one, other] = [await make(), await make()];
      const name = newName();
      const old = await one.open(`${name}/1`);
      const { token } = await one.open(`${name}/1`);
      await one.save(`${name}/1`, 1, token, { shard: 900, alarm: 5 });
      await one.remove(`${name}/1`, token);
      expect(await other.keys(name)).toEqual([]);
      expect(await other.due(900, 10)).not.toContain(`${name}/1`);
      for (const refused of [old.token, token])
        await expect(one.save(`${name}/1`, 1, refused, DETAILS)).rejects.toThrow(FencedError);
      const again = await other.open(`${name}/1`);
      expect(again.state).toBeUndefined();
      await expect(one.save(`${name}/1`, 1, token, DETAILS)).rejects.toThrow(FencedError);
      await other.save(`${name}/1`, 2, again.token, DETAILS);
      expect((await one.open(`${name}/1`)).state).toBe(2);
    });

    it('lets exactly one program save if many have opened the same key', async () => {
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
        expect(winners).toHaveLength(1);
        for (const result of results)
          if (result.status === 'rejected') expect(result.reason).toBeInstanceOf(FencedError);
        expect((await programs[0]!.open(key)).state).toBe(winners[0]!.value);
      }
    });

    it('never loses an acknowledged save while other programs open the key', async () => {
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
              expect(error).toBeInstanceOf(FencedError);
            }
          }
        }),
      );
      expect(acknowledged).toBeGreaterThan(0);
      // The number may be greater, because a storage may write a state and then still refuse the save.
      expect((await programs[0]!.open(key)).state).toBeGreaterThanOrEqual(acknowledged);
    });

    it('finds the keys of a shard that have an alarm before a given time', async () => {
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
      expect(await due(7, atMs)).toEqual([]);
      expect(await due(7, atMs + 0.25)).toEqual(['a']);
      expect(await due(7, atMs + 1)).toEqual(['a', 'b/ü']);
      await save('a', 7, atMs + 100);
      await save('b/ü', 7, undefined);
      expect(await due(7, atMs + 50)).toEqual([]);
      expect(await due(7, atMs + 101)).toEqual(['a']);
      expect(await due(8, atMs + 1)).toEqual(['d']);
      await save('e', 1_023, atMs);
      await save('f', 1_022, atMs + 2);
      if (storage.dueShards === undefined) return;
      expect(await storage.dueShards(atMs + 1)).toEqual(expect.arrayContaining([8, 1_023]));
      expect(await storage.dueShards(atMs + 1)).not.toContain(1_022);
    });

    it('lists the keys of one entity that have a state', async () => {
      const storage = await make();
      const name = newName();
      for (const key of [`${name}/a`, `${name}/b/c`, `${name}0/d`, `${name}`, `${name}x/e`])
        await storage.save(key, 1, (await storage.open(key)).token, DETAILS);
      await storage.open(`${name}/opened`);
      expect([...(await storage.keys(name))].sort()).toEqual(['a', 'b/c']);
    });

    it('saves large states, and distinguishes long keys', async () => {
      const storage = await make();
      const name = newName();
      const long = 'x/'.repeat(5_000);
      const bytes = new Uint8Array(3_000_000).fill(7);
      for (const key of [`${long}1`, `${long}2`])
        await storage.save(`${name}/${key}`, { key, bytes }, (await storage.open(`${name}/${key}`)).token, {
          shard: 11,
          alarm: 1,
        });
      expect(await storage.due(11, 2)).toContain(`${name}/${long}2`);
      expect([...(await storage.keys(name))].sort()).toEqual([`${long}1`, `${long}2`]);
      const { state } = await storage.open(`${name}/${long}1`);
      expect((state as { key: string }).key).toBe(`${long}1`);
      expect(Buffer.compare((state as { bytes: Uint8Array }).bytes, bytes)).toBe(0);
    });

    it('distinguishes all keys, whatever text they are', async () => {
      const storage = await make();
      await fc.assert(
        fc.asyncProperty(fc.uniqueArray(anyText, { maxLength: 12 }), async (texts) => {
          const name = newName();
          for (const text of texts)
            await storage.save(
              `${name}/${text}`,
              `${text.length}`,
              (await storage.open(`${name}/${text}`)).token,
              {
                shard: 12,
                alarm: 1,
              },
            );
          expect([...(await storage.keys(name))].sort()).toEqual([...texts].sort());
          const due = await storage.due(12, 2);
          for (const text of texts) {
            expect(due).toContain(`${name}/${text}`);
            const { state, token } = await storage.open(`${name}/${text}`);
            expect(state).toBe(`${text.length}`);
            await storage.remove(`${name}/${text}`, token);
          }
        }),
        { numRuns: runs },
      );
    });

    it('behaves like a map with one valid token per key', async () => {
      const programs = await Promise.all([make(), make()]);
      const step = fc.record({
        what: fc.constantFrom('open', 'save', 'save', 'remove'),
        program: fc.nat(1),
        key: fc.nat(1),
        token: fc.nat(3),
        alarm: fc.option(fc.nat(9), { nil: undefined }),
      });
      await fc.assert(
        fc.asyncProperty(fc.array(step, { maxLength: 25 }), async (steps) => {
          const name = newName();
          const tokens: { readonly key: string; readonly token: unknown; readonly program: number }[] = [];
          const valid = new Map<string, unknown>();
          const states = new Map<string, { readonly value: number; readonly alarm: number | undefined }>();
          for (const [value, { what, program, key: which, token: back, alarm }] of steps.entries()) {
            if (what === 'open') {
              const key = `${name}/${which}`;
              const { state, token } = await programs[program]!.open(key);
              expect(state).toBe(states.get(key)?.value);
              tokens.unshift({ key, token, program });
              valid.set(key, token);
              continue;
            }
            const used = tokens[back];
            if (used === undefined) continue;
            const { key, token } = used;
            const storage = programs[used.program]!;
            const isValid = valid.get(key) === token;
            const done =
              what === 'save'
                ? storage.save(key, value, token, { shard: 13, alarm })
                : storage.remove(key, token);
            if (!isValid) await expect(done).rejects.toThrow(FencedError);
            else {
              await done;
              if (what === 'save') states.set(key, { value, alarm });
              else {
                states.delete(key);
                valid.delete(key);
              }
            }
          }
          const due = [...states].flatMap(([key, { alarm }]) =>
            alarm !== undefined && alarm < 5 ? [key] : [],
          );
          for (const storage of programs) {
            const found = (await storage.due(13, 5)).filter((key) => key.startsWith(`${name}/`));
            expect(found.sort()).toEqual(due.sort());
            expect([...(await storage.keys(name))].map((key) => `${name}/${key}`).sort()).toEqual(
              [...states.keys()].sort(),
            );
          }
        }),
        { numRuns: runs },
      );
    });
  });
}
