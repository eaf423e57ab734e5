/** Deploys random changes of a state's fields, and rolls them back. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { entity, memory, type Storage, states } from '../../../../src/index.ts';
import { SimCluster } from '../../../../src/testing/index.ts';
import { runs, SEED } from '../../../support/seeds.ts';
import { slowExcept } from '../../../support/slow.ts';
import { jsonStorage } from '../../storage/storage-backends.ts';

type Fields = Record<string, unknown>;

/** For each type, a function from a number to a value. 0 gives the default. */
const TYPES = [(n: number) => n, (n: number) => (n ? `v${n}` : ''), (n: number) => (n ? [n] : [])];

interface Field {
  readonly name: string;
  /** A rename keeps the type and the identity. */
  readonly type: number;
  readonly id: string;
  /** A default that says nothing about the type. */
  readonly blank?: { readonly usual: null | undefined } | undefined;
}

interface Code {
  readonly fields: readonly Field[];
  /** The upgrade from version 1 to 2 comes first. */
  readonly upgrades: readonly ((old: Fields) => Fields)[];
}

const anEdit = fc.record({
  kind: fc.constantFrom('add', 'remove', 'rename'),
  at: fc.nat(5),
  type: fc.nat(TYPES.length - 1),
  blank: fc.constantFrom(undefined, undefined, { usual: null }, { usual: undefined }),
});
const aStep = fc.record({
  /** Which earlier code comes back, in place of the edits. */
  rollback: fc.option(fc.nat(7), { freq: 2, nil: undefined }).chain((to) => fc.constantFrom(to, undefined)),
  edits: fc.array(anEdit, { minLength: 1, maxLength: 3 }),
  upgrade: fc.constantFrom(
    'none',
    'none',
    'none',
    'right',
    'forgets renames',
    'omits the rest',
    'names each field',
    'misspells',
  ),
  wakesBen: fc.boolean(),
});
type Step = typeof aStep extends fc.Arbitrary<infer Value> ? Value : never;

function edited(code: Code, { edits, upgrade }: Step, newName: () => string): Code {
  let { fields } = code;
  for (const { kind, at, type, blank } of edits) {
    const [name, chosen] = [newName(), fields[at % fields.length]];
    if (kind === 'add') fields = [...fields, { name, type, id: name, blank }];
    else
      fields = fields.flatMap((one) =>
        one !== chosen ? one : kind === 'rename' ? { ...one, name, blank } : [],
      );
  }
  if (upgrade === 'none') return { ...code, fields };
  const convert = (old: Fields): Fields => {
    if (upgrade === 'names each field' || upgrade === 'misspells')
      return Object.fromEntries(
        fields.flatMap(({ name, id, blank }, at) => {
          const before = code.fields.find((one) => one.id === id)?.name;
          // For a field whose default is undefined, a misspelling equals a reset on purpose.
          const isMisspelled = upgrade === 'misspells' && at === 0 && (!blank || blank.usual === null);
          return before === undefined ? [] : [[name, old[isMisspelled ? 'typo' : before]]];
        }),
      );
    const result = upgrade === 'omits the rest' ? {} : { ...old };
    for (const { name, id } of upgrade === 'forgets renames' ? [] : fields) {
      const before = code.fields.find((one) => one.id === id)?.name;
      if (before !== undefined && before !== name && before in old) result[name] = old[before];
    }
    return result;
  };
  return { fields, upgrades: [...code.upgrades, convert] };
}

const entityOf = ({ fields, upgrades }: Code) =>
  entity(
    'box',
    {
      state: Object.fromEntries(
        fields.map(({ name, type, blank }) => [name, blank ? blank.usual : TYPES[type]!(0)]),
      ) as Fields,
      version: upgrades.length + 1,
      ...(upgrades.length > 0 && {
        upgrade: (old: Fields, version: number) =>
          upgrades.slice(version - 1).reduce((state, next) => next(state), old),
      }),
    },
    (self) => ({ read: () => self.state, set: (values: Fields) => void Object.assign(self.state, values) }),
  );

async function deployAll(storage: Storage, steps: readonly Step[], hasRecord: boolean): Promise<void> {
  await using cluster = new SimCluster({ seed: SEED, record: false });
  let count = 0;
  /** By key, and by the identity of the field. */
  const written = new Map<string, Fields>();

  /** Returns the error of the start or of a load. Each key that loads has its values, and gets new ones. */
  async function deploy(code: Code, keys: readonly string[]): Promise<string | undefined> {
    const Box = entityOf(code);
    const refused = (error: Error): string => error.message;
    const node = await cluster.start(`app@host${++count}.sim`, { entities: [Box], storage }).catch(refused);
    if (typeof node === 'string') return node;
    try {
      for (const key of keys) {
        const state = await cluster.run(node.client(Box(key)).read()).catch(refused);
        if (typeof state === 'string') return state;
        const values = written.get(key) ?? {};
        for (const { name, id, blank } of code.fields)
          if (id in values) expect(state[name], name).toEqual(values[id]);
          else if (blank === undefined) expect(state[name], name).toBeDefined();
        const next = code.fields.map((field) => ({ ...field, value: TYPES[field.type]!(++count) }));
        await cluster.run(
          node.client(Box(key)).set(Object.fromEntries(next.map((one) => [one.name, one.value]))),
        );
        written.set(key, Object.fromEntries(next.map(({ id, value }) => [id, value])));
      }
      return undefined;
    } finally {
      await cluster.run(node.stop());
    }
  }

  let running: Code = {
    fields: [0, 0, 1].map((type, at) => ({ name: `f${at}`, type, id: `f${at}` })),
    upgrades: [],
  };
  let earlier = [running];
  expect(await deploy(running, ['ada', 'ben'])).toBeUndefined();
  if (!hasRecord) {
    await states(storage).remove('beamish.fields/box');
    earlier = [];
  }
  for (const step of steps) {
    const back = step.rollback === undefined ? undefined : earlier[step.rollback % earlier.length];
    const next = back ?? edited(running, step, () => `n${++count}`);
    const error = await deploy(next, ['ada']);
    if (back?.upgrades.length === running.upgrades.length) expect(error).toBeUndefined();
    if (error === undefined) {
      running = next;
      earlier.push(next);
    } else expect(error).toMatch(/has lost the field|the option upgrade has|update this node/);
    // After a refusal, this is the rollback. The dormant key may meet an old upgrade that omits its fields.
    expect(await deploy(running, ['ada'])).toBeUndefined();
    if (step.wakesBen) expect((await deploy(running, ['ben'])) ?? 'upgrade has').toContain('upgrade has');
    const ids = running.fields.map(({ id }) => id);
    for (const values of written.values()) for (const id in values) if (!ids.includes(id)) delete values[id];
  }
}

slowExcept(it, 0).each([
  ['memory()', memory],
  ['a custom backend', jsonStorage],
])('no deploy on %s resets a field silently, and each rollback within a version passes', async (_, make) => {
  await fc.assert(
    fc.property(fc.array(aStep, { minLength: 1, maxLength: 8 }), fc.boolean(), (steps, hasRecord) =>
      deployAll(make(), steps, hasRecord),
    ),
    { seed: SEED, numRuns: runs(150, 8) },
  );
});

it('an entity whose fields are those of a limiter is checked like any other', async () => {
  await using cluster = new SimCluster({ record: false });
  const storage = memory();
  const deploy = async (name, state) => {
    const Queue = entity('queue', { state }, (self) => ({ add: () => void self.state.next++ }));
    const node = await cluster.start(name, { entities: [Queue], storage, log: 'silent' });
    await cluster.run(node.client(Queue('1')).add());
    await cluster.run(node.stop());
  };
  await deploy('a@a.sim', { next: 0, queued: 0, movedMs: 0 });
  await expect(deploy('b@b.sim', { next: 0, waiting: 0, movedMs: 0 })).rejects.toThrow(
    'lost the field queued',
  );
});
