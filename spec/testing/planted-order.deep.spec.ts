/** Plants mistakes in a copy of `examples/order`, and runs the example's own test, which has no options. */
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ROOT } from '../support/suites.ts';
import { failureOf } from './explore/support.ts';

type Change = readonly [text: string, replacement: string];

function changed(source: string, changes: readonly Change[]): string {
  return changes.reduce((result, [text, replacement]) => {
    expect(result).toContain(text);
    return result.replace(text, replacement);
  }, source);
}

/**
 * @param order - changes of the order
 * @param next - changes of its next release. Without them, there is no deploy
 * @param isFlaky - by default the provider never fails, so that only a crash point can show a mistake
 */
async function testOrder(order: readonly Change[], next?: readonly Change[], isFlaky = false): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'beamish-order-'));
  const { PROVIDER_URL } = process.env;
  onTestFinished(() => {
    rmSync(folder, { recursive: true });
    if (PROVIDER_URL === undefined) delete process.env.PROVIDER_URL;
  });
  cpSync(join(ROOT, 'examples/order'), folder, { recursive: true });
  const write = (from: string, to: string, changes: readonly Change[]): void =>
    writeFileSync(join(folder, to), changed(readFileSync(join(folder, from), 'utf8'), changes));
  write('order.ts', 'order.ts', order);
  write('order.ts', 'next.ts', next ?? []);
  write('order.test.ts', 'main.ts', [
    [
      "import { test } from 'node:test';",
      "import { Order as Next } from './next.ts'; export let run; const test = (_, fn) => { run = fn; };",
    ],
    ['entities: [Order, Stock],', `entities: [Order, Stock], ${next ? 'deploy: [Next, Stock],' : ''}`],
    ['fakeProvider()', isFlaky ? 'fakeProvider()' : 'fakeProvider(0)'],
    // Other processes could not run the copy.
    ['  }));', '  }), { processes: 1 });'],
  ]);
  await (await import(join(folder, 'main.ts'))).run();
}

const CHARGE = "declined = !(await step('charge'";
const SHIP =
  "await scope('deliver', () => step('ship', (context) => provider.ship(id, context)), { shield: true });";
const OWN_KEY = '{ idempotencyKey: crypto.randomUUID(), signal: new AbortController().signal }';
const addedStep = (options: string): Change => [
  CHARGE,
  `await step('screen', () => true, ${options}); ${CHARGE}`,
];

it('finds a new idempotency key for each attempt', async () => {
  const error = await failureOf(
    testOrder([['provider.charge(id, context)', `provider.charge(id, ${OWN_KEY})`]]),
  );
  expect(error.crashPoint).toMatch(/crashes .* the write of order/);
  expect(error.cause).toMatchObject({ actual: { effects: ['charge', 'charge', expect.any(String)] } });
});

it('finds an effect between steps', async () => {
  const error = await failureOf(testOrder([[CHARGE, `void provider.ship(id, ${OWN_KEY}); ${CHARGE}`]]));
  expect(error.message).toContain("'ship'");
});

it('finds an effect after the last step, which only a crash repeats', async () => {
  const error = await failureOf(testOrder([[SHIP, `void provider.ship(id, ${OWN_KEY});`]]));
  expect(error.crashPoint).toContain('crashes');
  expect(error.message).toContain("'ship'");
});

it('finds an effect between steps that the body awaits', async () => {
  const error = await failureOf(testOrder([[SHIP, `await provider.ship(id, ${OWN_KEY});`]]));
  expect(error.message).toContain('the task fulfil of order/confirmed is stuck');
});

it('finds a branch on a reference to the state that the setup has kept', async () => {
  const error = await failureOf(
    testOrder([
      ['const fulfil =', 'const kept = self.state; const fulfil ='],
      ["if (!declined) mark('waiting');", "if (!declined && !kept.confirmed) mark('waiting');"],
    ]),
  );
  expect(error.crashPoint).toContain('crashes');
  expect(error.message).toMatch(/the task fulfil of order\/confirmed is stuck.*waiting/);
});

it('finds a renamed step', async () => {
  const error = await failureOf(testOrder([], [["step('charge'", "step('pay'"]]));
  expect(error.crashPoint).toMatch(/deploy|next release/);
  expect(error.message).toMatch(/is stuck.*(pay.*charge|charge.*pay)/);
});

it('finds an added step that does not say what old runs do', async () => {
  const error = await failureOf(testOrder([], [addedStep('{}')]));
  expect(error.message).toMatch(/is stuck.*screen/);
});

it.each(['skip', 'run'])(
  'the right order passes with a deploy that adds a step, and oldRuns: %s',
  async (oldRuns) => {
    await testOrder([], [addedStep(`{ oldRuns: '${oldRuns}' }`)], oldRuns === 'run');
  },
);
