import { Exit, GEN_CAST, type Process, type ProcessSystem, type Self } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { Pid } from '../../term/identifiers.ts';
import { charlist } from '../../term/list.ts';
import { equalTerms } from '../../term/order.ts';
import { inspectTerm } from '../../term/print.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import type { Application } from './applications.ts';
import { receiveWithin } from './receive.ts';
import { printedPid } from './supervision.ts';

const OK = atom('ok');
const APP = atom('app');
/** How often the processes are checked for changes, as in Erlang. */
const REFRESH_MS = 2_000;

interface Wanted {
  readonly command: unknown;
  readonly argument: unknown;
  last: unknown;
}

/**
 * The module `appmon_info`. Observer uses it to start a process on our node. That process sends the list of
 * applications and the tree of processes of one application, and sends them again when they have changed.
 *
 * Requests are the casts `{From, Command, Argument, Switch, Options}`. An answer is
 * `{delivery, Pid, Command, Argument, Data}`.
 */
export function appmonModule(processes: ProcessSystem, application: Application): ExportedModules[string] {
  /** Serves one client, until the client ends or sends an exit signal. */
  const appmon = async (self: Self, client: Pid): Promise<void> => {
    const wanted = new Map<string, Wanted>();
    self.trapExit = true;
    self.link(client);
    for (;;) {
      const message = await receiveWithin(self, REFRESH_MS);
      if (message instanceof Exit) return;
      if (
        message instanceof Tuple &&
        message.elements[0] === GEN_CAST &&
        message.elements[1] instanceof Tuple
      ) {
        const [, command, argument, on] = message.elements[1].elements;
        const key = inspectTerm([command, argument]);
        if (on === true) wanted.set(key, { command, argument, last: undefined });
        else wanted.delete(key);
      }
      for (const want of wanted.values()) {
        const { command, argument } = want;
        const data = command === APP ? treeOf(processes, application, argument) : running(application);
        if (equalTerms(data, want.last)) continue;
        want.last = data;
        self.send(client, tuple(atom('delivery'), self.pid, command, argument, data));
      }
    }
  };
  return otpModule({
    start_link2: [
      [3],
      (_starter: unknown, client: Pid) => {
        const process = processes.start(appmon, [client]);
        // Otherwise this process would appear among the processes of the program.
        process.supervised = true;
        return tuple(OK, process.pid);
      },
    ],
  });
}

function running(application: Application): readonly Tuple[] {
  return application.list.map((one) => tuple(application.masterOf(one.at(0)), one.at(0), one));
}

/**
 * Returns `{Root, Processes, Tree, Links}` with the names of processes. `Processes` also has their pids.
 * `Tree` has the pairs of supervisor and child, and `Links` the pairs of all other links.
 */
function treeOf(processes: ProcessSystem, application: Application, name: unknown): Tuple {
  const top = application.masterOf(name);
  if (!(top instanceof Pid)) return tuple([], [], [], []);
  const all = processes.all();
  const names = new Map(all.map((process) => [process.pid, charlist(nameOf(process))]));
  const tree: Tuple[] = [];
  const links: Tuple[] = [];
  // Both processes have the link in their `links`. We add it once, for the younger process. If the older
  // process is the parent, `tree` has the pair already.
  const older = new Set<Pid>();
  for (const { pid } of all) {
    const info = processes.info(pid)!;
    const parent = info.parent && names.get(info.parent);
    if (parent !== undefined) tree.push(tuple(parent, names.get(pid)));
    for (const other of info.links)
      if (older.has(other) && other !== info.parent) links.push(tuple(names.get(other), names.get(pid)));
    older.add(pid);
  }
  const listed = all.map(({ pid }) => tuple(pid, names.get(pid)));
  return tuple(names.get(top), listed, tree, links);
}

function nameOf({ pid, label, extras }: Process): string {
  return extras?.names?.[0] ?? `${label} ${printedPid(pid)}`;
}
