import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { actor, atom, type Pid, type Self, supervisor } from '../../src/index.ts';
import { otpRelease } from '../support/beam.ts';
import { linesOfElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { Lab } from './lab.ts';

const SCRIPT = new URL('./fixtures/tasks.exs', import.meta.url).pathname;

const expected: readonly (readonly [title: string, value: string | RegExp])[] = [
  ['async', '"apple: 2"'],
  ['await_many', '420'],
  ['async_stream', '[ok: 2, ok: 4, ok: 6, ok: 8, ok: 10]'],
  ['a task that fails', '{:exit, {{:js_error, "Error", "sold out"}, [{Shop, :boom, 0, []}]}}'],
  ['a task that is not exported', '{:exit, {:undef, [{Shop, :missing, [1], []}]}}'],
  ['a linked task that fails', /^\{\{:js_error, "Error", "sold out"\}, \[\{Shop, :boom, 0, \[\]\}\]\}$/],
  ['a task that exits', '{:exit, :done}'],
  ['start_child, and whether the task has ended normally', '{:told, true}'],
  ['a task that is started again', ':second_time'],
  ['children lists only the running task', 'true'],
  ['terminate_child, and the tasks that are left', '{:ok, []}'],
  ['yield, shutdown and exit reason of a task that never returns', '{nil, nil, :noproc}'],
  ['a task ends when its owner is killed', 'true'],
  ['DynamicSupervisor.start_child', '{5, 6}'],
  ['DynamicSupervisor.which_children lists both children', 'true'],
  ['DynamicSupervisor.terminate_child', ':ok'],
  ['DynamicSupervisor.terminate_child again', '{:error, :not_found}'],
  ['DynamicSupervisor.count_children', '[active: 1, specs: 1, supervisors: 0, workers: 1]'],
  ['an actor that is not listed', '{:error, {:undef, :unlisted}}'],
  ['Supervisor.start_child', '7'],
  ['a second child with the same id is refused', 'true'],
  ['Supervisor.terminate_child', ':ok'],
  ['Supervisor.delete_child', ':ok'],
];

let failures = 0;

const shop = {
  price: async (name: string) => `${name}: 2`,
  double: (n: number) => n * 2,
  boom: () => {
    throw new Error('sold out');
  },
  leave(this: Self) {
    this.exit(atom('done'));
  },
  tell(this: Self, pid: Pid) {
    this.send(pid, atom('told'));
  },
  flaky(this: Self, pid: Pid) {
    failures += 1;
    if (failures === 1) throw new Error('the first time');
    this.send(pid, atom('second_time'));
  },
  never: () => new Promise<never>(() => {}),
};

const Counter = actor('counter', (_self, start: number) => ({ get: () => start }));
const Workers = supervisor('workers', {}, () => []);

// Debian's Elixir for OTP 23 is 1.10, whose tasks do not work on Beamish nodes.
describe.skipIf(otpRelease() === 23)('tasks from Elixir', needs('Elixir'), () => {
  let lab: Lab;
  let lines: Map<string, string>;

  beforeAll(async () => {
    lab = await Lab.open();
    const node = await lab.node('ours', { exports: { 'Elixir.Shop': shop }, actors: [Counter] });
    node.spawn(Workers, [], { name: 'workers' });
    lines = await linesOfElixir(SCRIPT, lab, node.name);
  });

  afterAll(() => lab?.close());

  it.each(expected)('Elixir prints "%s: %s"', (title, value) => {
    const printed = lines.get(title);
    if (printed === undefined) throw new Error(`Elixir printed only: ${[...lines].join('\n').slice(-500)}`);
    if (typeof value === 'string') expect(printed).toBe(value);
    else expect(printed).toMatch(value);
  });
});
