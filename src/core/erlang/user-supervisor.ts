import { actor } from '../actor/actor.ts';
import { SUPERVISES } from '../actor/child.ts';
import type { ChildInfo, SupervisorMethods } from '../actor/supervisor.ts';
import { type AnyActor, type Process, type ProcessSystem, SHUTDOWN } from '../process/index.ts';
import { atom, labelAtom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { type Tuple, tuple } from '../term/tuple.ts';

export const USER_SUPERVISOR = 'user_sup';

/**
 * Defines the process `user_sup`. In the tree of processes, it is the parent of the processes that the
 * program has spawned without a supervisor. Erlang's tools see it as a supervisor of the kind
 * `simple_one_for_one`, whose children are all alike. It never restarts them.
 *
 * It keeps no list of these processes, because the table of all processes has them. When `user_sup` is
 * killed, the processes go on. When the node stops, `user_sup` ends them.
 */
export function userSupervisor(processes: ProcessSystem): AnyActor {
  const definition = actor(USER_SUPERVISOR, (self) => {
    processes.rootKeeper = self.pid;
    self.trapExit = true;
    self.onStop(async () => {
      if (processes.stopping) await processes.stopRoots();
    });
    const count = () => {
      const roots = processes.roots();
      const supervisors = roots.filter(supervises).length;
      return { specs: 1, active: roots.length, supervisors, workers: roots.length - supervisors };
    };
    const refused = (): Tuple => tuple(atom('error'), atom('simple_one_for_one'));
    const methods: Pick<SupervisorMethods, 'whichChildren' | 'countChildren'> = {
      whichChildren: () =>
        processes.roots().map(
          (process): ChildInfo => ({
            id: process.label,
            pid: process.pid,
            type: typeOf(process),
            actor: process.label,
          }),
        ),
      countChildren: count,
    };
    return {
      ...methods,
      which_children: () =>
        processes
          .roots()
          .reverse()
          .map((process) =>
            tuple(atom('undefined'), process.pid, atom(typeOf(process)), [labelAtom(process.label)]),
          ),
      count_children: () => Object.entries(count()).map(([key, value]) => tuple(atom(key), value)),
      terminate_child: (pid: unknown) => {
        if (!(pid instanceof Pid)) return refused();
        const process = processes.lookup(pid);
        if (process === undefined || process.supervised) return tuple(atom('error'), atom('not_found'));
        processes.exit(pid, SHUTDOWN);
        return atom('ok');
      },
      start_child: refused,
      restart_child: refused,
      delete_child: refused,
    };
  });
  // This makes `beamish_sup` list `user_sup` as a supervisor, so that tools ask `user_sup` for its children.
  return Object.freeze({ ...definition, [SUPERVISES]: true });
}

function supervises(process: Process): boolean {
  return process.extras?.supervises === true;
}

function typeOf(process: Process): 'supervisor' | 'worker' {
  return supervises(process) ? 'supervisor' : 'worker';
}
