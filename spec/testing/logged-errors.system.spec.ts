/** An error that reaches no caller fails no run of `explore`, so it must be printed. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { entity } from '../../src/index.ts';
import { explore } from '../../src/testing/index.ts';
import { slowExcept } from '../support/slow.ts';
import { failureOf, ONE_SEED, PATIENT } from './explore/support.ts';

beforeEach(() => void vi.spyOn(process.stderr, 'write').mockReturnValue(true));
afterEach(() => vi.restoreAllMocks());

const printed = () => vi.mocked(process.stderr.write).mock.calls.join('');
const fail = () => {
  throw new Error('no mail server');
};
const mail = (setup) =>
  entity('mail', { state: {} }, (self) => {
    setup(self);
    return { plan: () => self.alarm({ in: 1_000 }), fail };
  });
const Mail = mail((self) => self.onAlarm(() => {}));
const Broken = mail((self) => self.onAlarm(fail));
const plan = (node) => node.client(Mail('a'), PATIENT).plan();
const test = (world, options = {}) =>
  explore(() => ({ entities: [Mail], nodes: 1, client: plan, ...world }), {
    ...ONE_SEED,
    search: 'basic',
    ...options,
  });

slowExcept(it, 0, 2, 3, 4).each([
  [
    'an alarm',
    { entities: [Broken] },
    /alarm "\w+" of mail\/a .*attempt 1.*no mail server \(without any fault\)/,
  ],
  ['an alarm without a handler', { entities: [mail(() => {})] }, /mail\/a has no handler for its alarm/],
  [
    'a cast to a missing method',
    { client: (node) => node.cast(Mail('a'), 'gone') },
    /mail\/a .*no method "gone"/,
  ],
  [
    'casts to two keys',
    { client: (node) => ['a', 'b'].map((key) => node.cast(Mail(key), 'fail')) },
    /no mail server/,
  ],
  ['a cast', { client: (node) => node.cast(Mail('a'), 'fail') }, /no mail server/],
  ['an alarm of the next release', { deploy: [Broken] }, /no mail server \(first when a rolling deploy/],
  [
    'a setup that only an alarm runs',
    { deploy: [mail(fail)], client: (node) => node.cast(Mail('a'), 'plan') },
    /no mail server/,
  ],
])('explore prints the error of %s once', async (_, world, text) => {
  await test(world);
  expect(
    printed()
      .split('\n')
      .filter((line) => text.test(line)),
  ).toHaveLength(1);
});

it('explore prints errors that differ only in a path', async () => {
  const Api = entity('api', { state: {} }, () => ({
    post: (path) => Promise.reject(new Error(`POST api/${path} failed`)),
  }));
  const client = (node) => ['charge', 'refund'].map((path) => node.cast(Api('a'), 'post', path));
  await test({ entities: [Api], client });
  expect(printed()).toMatch(/api\/charge failed.*\n.*api\/refund failed/);
});

it('explore without crash points prints the errors of its first seed', async () => {
  await test({ entities: [Broken] }, { crashPoints: false });
  expect(printed()).toContain('no mail server (first with seed 1)');
});

it('explore prints no errors for correct code', async () => {
  await test({ deploy: [Mail] });
  expect(printed()).toContain('crash points');
  expect(printed()).not.toContain('logged');
});

it.each([
  ['the setup of the next release', { deploy: [mail(fail)] }],
  ['a method', { client: (node) => node.client(Mail('a')).fail() }],
])('explore does not advise a retry if %s throws', async (_, world) => {
  const { message } = await failureOf(test(world));
  expect(message).toContain('no mail server');
  expect(message).not.toContain('retry: true');
});

it('explore advises a retry if a crash fails a call', async () => {
  const { message } = await failureOf(test({ client: (node) => node.client(Mail('a')).plan() }));
  expect(message).toContain('retry: true');
});
