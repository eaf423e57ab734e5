/** A step that is cancelled after its commit, while its function has not begun. */
import { expect, it } from 'vitest';
import { type Any, MINUTE, type Program, SECOND, world } from './world.ts';

/** Holds back the write before the body's first step for ten seconds. Returns the effects and the status. */
async function withSlowWrite(program: Program, meanwhile?: (w: Any) => unknown, options = {}) {
  using w = await world((context) => context.sleep('rest', SECOND).then(() => program(context)), { options });
  await w.call('start');
  await w.advance(SECOND / 2);
  w.disk.hold();
  await w.advance(SECOND);
  meanwhile?.(w);
  await w.advance(9 * SECOND);
  w.disk.release();
  await w.advance(MINUTE);
  return [...w.done, (await w.look()).status];
}

const charge: Program = ({ step, effect }) => step('charge', effect('charge'));

it.each([{}, { perNode: 1 }])('a step does not begin after cancel(), with %o', async (options) => {
  expect(await withSlowWrite(charge, (w) => w.send('cancel'), options)).toEqual(['failed']);
});

it('only the step of the run that replaces it begins', async () => {
  const replace = (w: Any) => w.send('start');
  expect(await withSlowWrite(charge, replace, { overlap: 'replace', perNode: 1 })).toEqual([
    'charge',
    'done',
  ]);
});

it('a step does not begin after the timeout of its scope', async () => {
  const program: Program = (c) => c.scope('pay', () => charge(c), { timeout: SECOND });
  expect(await withSlowWrite(program)).toEqual(['failed']);
});

it('a slow write does not make a shield leave out its step', async () => {
  const program: Program = (c) => c.scope('undo', () => charge(c), { timeout: SECOND, shield: true });
  expect(await withSlowWrite(program)).toEqual(['charge', 'done']);
});
