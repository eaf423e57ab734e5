import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeEach, describe, expect, it } from 'vitest';
import { type AnyEntity, entity, memory, startNode, type TaskContext } from '../../src/index.ts';
import { checkShapes } from '../../src/testing/index.ts';
import { breaks, type EntityShapes, updated } from '../../src/testing/shapes/changes.ts';
import { addValue } from '../../src/testing/shapes/shape.ts';

const ofState = (state: object, version = 1): EntityShapes => ({
  version,
  state: addValue({}, 'state', state),
});
const ofResult = (value: unknown): EntityShapes => ({
  steps: { quote: { returns: addValue({}, 'result', value) } },
});
const compare = (old: EntityShapes, now: EntityShapes): string =>
  [...breaks(new Map([['order', old]]), new Map([['order', now]]))].join('\n');

describe('the changes of shapes', () => {
  it.each([
    ['state.credit is gone', { credit: 0 }, { balance: 0 }],
    ['state.a was number, and is now string', { a: 0 }, { a: '' }],
    ['state.a was array, and is now object', { a: [] }, { a: {} }],
    ['state.a was Set, and is now Map', { a: new Set() }, { a: new Map() }],
    ['state.a.b is new', { a: {} }, { a: { b: null } }],
    ['state.a[].c is new', { a: [{ b: 1 }] }, { a: [{ b: 1, c: 1 }] }],
  ])('a state needs a new version if %s', (text, old, now) => {
    expect(compare(ofState(old), ofState(now))).toContain(text);
    expect(compare(ofState(old), ofState(now, 2))).toBe('');
  });

  it.each([
    [
      { a: 1, b: 2 },
      { b: 3, a: 4, c: { d: 1 } },
    ],
    [{ a: {} }, { a: {}, 'a.b': 1 }],
    [
      { a: null, b: [] },
      { a: { c: 1 }, b: [{ c: 1 }] },
    ],
    [
      { a: { c: 1 }, b: [{ c: 1 }] },
      { a: null, b: [] },
    ],
    [{ a: [1, 'x', null] }, { a: ['x', 1] }],
  ])('the state %j may become %j', (old, now) => {
    expect(compare(ofState(old), ofState(now))).toBe('');
  });

  it('a version must not go down', () => {
    expect(compare(ofState({}, 2), ofState({}))).toContain('from 2 down to 1');
  });

  it.each([
    ['result was number, and is now object', 40, { price: 40 }],
    ['result was undefined, and is now string', undefined, 'id'],
    ['result.tax is new', { price: 1 }, { price: 1, tax: 1 }],
    ['result[].a is new', new Map([[1, {}]]), new Map([[2, { a: 1 }]])],
  ])('open runs break if %s, even with a new version', (text, old, now) => {
    expect(compare({ ...ofResult(old), version: 1 }, { ...ofResult(now), version: 2 })).toContain(text);
  });

  it('a name must not be repeated less often, because later uses would get the results of other items', () => {
    const ofTimes = (times: number): EntityShapes => ({ steps: { mail: { times } } });
    expect(compare(ofTimes(3), ofTimes(2))).toContain('from 3 to 2');
  });

  it('a result may lose a field, which is new if it comes back', () => {
    const [old, now] = [ofResult({ a: { b: 1 } }), ofResult({})];
    expect(compare(old, now)).toBe('');
    expect(compare(updated(old, now), old)).toContain('result.a is new');
  });

  it.each([[null], [[]]])('a result of %j does not erase the known types', (empty) => {
    expect(compare(updated(ofResult([1]), ofResult(empty)), ofResult(['x']))).toContain(
      'result[] was number',
    );
  });
});

describe('checkShapes', () => {
  let file: string;
  beforeEach(() => {
    const folder = mkdtempSync(join(tmpdir(), 'shapes-'));
    file = join(folder, 'new folder', 'shapes.json');
    return () => rmSync(folder, { recursive: true });
  });
  const read = (): string => readFileSync(file, 'utf8');
  const Unused = entity('unused', { state: { a: 0 } }, () => ({}));

  function check(
    body: (context: TaskContext<object>) => Promise<unknown>,
    others: AnyEntity[] = [Unused],
    options = {},
  ) {
    const Order = entity('order', { state: {} }, (self) => {
      const job = self.task('job', body);
      return { start: () => job.start() };
    });
    return checkShapes(
      file,
      () => ({ entities: [Order, ...others], nodes: 1, client: (node) => node.client(Order('1')).start() }),
      options,
    );
  }

  it('all breaks are reported, and the file stays until their entries are deleted', async () => {
    await check(async ({ scope, step, sleep }) => {
      await scope('book', () => step('quote', () => 40));
      await sleep('pause', 1);
    });
    const text = read();
    const next = () =>
      check(async ({ step, sleep }) => {
        await step('quote', () => ({ price: 40 }));
        for (const ms of [1, 2]) await sleep('pause', ms);
      }, []);
    await expect(next()).rejects.toThrow(
      /scope book": this name is gone.*sleep pause".*from 1 to 2.*step quote": result was number.*"unused": the entity is gone/s,
    );
    expect(read()).toBe(text);
    writeFileSync(file, JSON.stringify({ order: { ...JSON.parse(text).order, steps: {} } }));
    await next();
    expect(read()).toContain('"result.price": "number"');
  });

  it('a higher version with an upgrade accepts a new state, and the file keeps that version', async () => {
    const state = { b: 0 };
    const Next = entity('unused', { state, version: 2, upgrade: () => state }, () => ({}));
    await check(async () => {});
    const Bare = entity('unused', { state, version: 2 }, () => ({}));
    await expect(check(async () => {}, [Bare])).rejects.toThrow('without the option upgrade');
    await check(async () => {}, [Next]);
    expect(read()).not.toMatch(/upgrade/i);
    await expect(check(async () => {})).rejects.toThrow('from 2 down to 1');
  });

  it('the file keeps the type of a result that is null in one check', async () => {
    const returning = (value: unknown) => check(({ step }) => step('quote', () => value));
    await returning(40);
    await returning(null);
    await expect(returning('40')).rejects.toThrow('result was number');
  });

  it('a file without news keeps its format, and a damaged one is refused', async () => {
    const again = () => check(async () => {});
    await again();
    const text = `\ufeff${read().replaceAll('\n', '\r\n')}`;
    writeFileSync(file, text);
    await again();
    expect(read()).toBe(text);
    for (const damaged of ['<<<<<<< HEAD', '[]', '{"name":"app"}']) {
      writeFileSync(file, damaged);
      await expect(again()).rejects.toThrow(`cannot read ${file}`);
    }
  });

  it('a stuck task fails the check, unless the test allows it', async () => {
    const body = () => Promise.reject(new Error('a bug'));
    await expect(check(body)).rejects.toThrow('a bug');
    expect(existsSync(file)).toBe(false);
    await check(body, [], { allowStuck: true });
  });

  it('the entities of programs count too', async () => {
    const shop = () => startNode({ entities: [Unused], storage: memory() });
    await checkShapes(pathToFileURL(file), { programs: { shop }, client() {} });
    expect(read()).toContain('"state.a": "number"');
  });
});
