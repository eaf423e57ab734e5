import { actor } from '../actor/actor.ts';
import type { ActorSelf } from '../actor/actor-self.ts';
import { supervisor, TASK } from '../actor/supervisor.ts';
import type { ProcessSystem } from '../process/index.ts';
import { atom } from '../term/atom.ts';
import { Pid, Ref } from '../term/identifiers.ts';
import { Tuple, tuple } from '../term/tuple.ts';
import { exitReason, invoke } from './erpc.ts';
import type { ExportedFunctions } from './exports.ts';

/** The name of the supervisor that each node with the option `exports` has: `Beamish.Tasks` in Elixir. */
const TASKS = 'Elixir.Beamish.Tasks';

const NORMAL = atom('normal');
const SHUTDOWN = atom('shutdown');
const MONITOR = atom('monitor');
const TIMEOUT = atom('timeout');

/** The request can get lost with a connection. The time is the same as in Elixir. */
const REQUEST_MS = 5_000;

/**
 * How many restarts a supervisor in Elixir allows by default. Only tasks with `restart: :transient` or
 * `:permanent` can restart.
 */
const LIMITS = { intensity: 3, period: 5_000 };

/**
 * The supervisor for `Task.Supervisor.async({Beamish.Tasks, node}, Module, :function, args)` and the other
 * functions of Elixir's module `Task.Supervisor`. Each task is a process that runs an exported function.
 */
const taskSupervisor = supervisor(TASKS, LIMITS, () => []);

/** Starts the supervisor of tasks as a process of the program, so that a drain waits for its tasks. */
export function startTaskSupervisor(processes: ProcessSystem): void {
  const process = processes.start(taskSupervisor, [], { name: TASKS });
  processes.whenEnded(process, () =>
    processes.clock.setImmediate(() => {
      if (!processes.stopping) startTaskSupervisor(processes);
    }),
  );
}

/**
 * Makes the actor of one task. A supervisor starts it with the arguments of Elixir's `Task.Supervised`, in
 * one of two forms:
 *
 * - `start_link(Owner, monitor)`: it waits for `{OwnerPid, Ref, ReplyTo, Callers, {M, F, A}}`, and answers
 *   `{Ref, Result}`. If nothing arrives within 5 seconds, it ends with the reason `timeout`.
 * - `start_link(Owner, Callers, {M, F, A})`: it runs the function, and drops the result
 *
 * The owner is `{Node, Name, Pid}`. If the function fails, the process ends with the same reason as a task in
 * Elixir.
 */
export function taskActor(exports: ExportedFunctions) {
  return actor(TASK.name, (self: ActorSelf, owner: unknown, second: unknown, mfa?: unknown) => {
    const ownerPid = owner instanceof Tuple ? owner.at(2) : undefined;
    if (!(ownerPid instanceof Pid)) self.exit(tuple(atom('badarg'), [owner, second, mfa]));
    const run = async (request: unknown): Promise<unknown> => {
      const [module, fn, args] = request instanceof Tuple ? request : [];
      const outcome = await invoke(exports, self, module, fn, args);
      return outcome.kind === 'return' ? outcome.value : self.exit(exitReason(outcome));
    };
    if (second === MONITOR) {
      const monitor = self.monitor(ownerPid);
      self.onDown(({ reason }) => self.exit(tuple(SHUTDOWN, reason)));
      const cancel = self.sendAfter(REQUEST_MS, monitor);
      self.onMessage(
        (message): message is Ref => message instanceof Ref && message.key === monitor.key,
        () => self.exit(TIMEOUT),
      );
      const isOrder = (message: unknown): message is Tuple =>
        message instanceof Tuple && message.length === 5 && message.at(0) instanceof Pid;
      self.onMessage(isOrder, async ([, ref, replyTo, , request]) => {
        cancel();
        self.demonitor(monitor);
        self.send(replyTo as Pid | Ref, tuple(ref, await run(request)));
        self.exit(NORMAL);
      });
    } else {
      self.onMessage(async () => {
        await run(mfa);
        self.exit(NORMAL);
      });
      self.send(self.pid, undefined);
    }
  });
}
