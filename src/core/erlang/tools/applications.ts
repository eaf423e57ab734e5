import type { ProcessSystem } from '../../process/index.ts';
import { type Atom, atom } from '../../term/atom.ts';
import type { Pid } from '../../term/identifiers.ts';
import { charlist } from '../../term/list.ts';
import { type Tuple, tuple } from '../../term/tuple.ts';
import { badarg } from '../erlang-error.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { SYSTEM_SUPERVISOR } from '../system-tree.ts';

/** The version in package.json. A test checks that both are the same. */
export const VERSION = '0.4.0';

const APPLICATION = atom('beamish');
const DESCRIPTION = 'Actors for Node.js';
const UNDEFINED = atom('undefined');

/**
 * An application is Erlang's name for a part of a program that is started and stopped as a whole. Tools see
 * one application on our node, `beamish`, with `beamish_sup` as its top supervisor. Below it, `user_sup` has
 * the processes of the program. Erlang puts one more process above the top supervisor, the application
 * master. We have none, so `beamish_sup` is its own master.
 */
export class Application {
  readonly #processes: ProcessSystem;

  constructor(processes: ProcessSystem) {
    this.#processes = processes;
  }

  get top(): Pid | undefined {
    return this.#processes.whereis(SYSTEM_SUPERVISOR);
  }

  get list(): readonly Tuple[] {
    return [tuple(APPLICATION, charlist(DESCRIPTION), charlist(VERSION))];
  }

  masterOf(name: unknown): Pid | Atom {
    return (name === APPLICATION ? this.top : undefined) ?? UNDEFINED;
  }

  modules(): ExportedModules {
    const keys = new Map<unknown, unknown>([
      [atom('vsn'), charlist(VERSION)],
      [atom('description'), charlist(DESCRIPTION)],
    ]);
    return {
      application: otpModule({
        which_applications: [[0, 1], () => this.list],
        loaded_applications: [[0], () => this.list],
        get_key: [
          [2],
          (name, key) => {
            const value = name === APPLICATION ? keys.get(key) : undefined;
            return value === undefined ? UNDEFINED : tuple(atom('ok'), value);
          },
        ],
      }),
      application_controller: otpModule({ get_master: [[1], (name) => this.masterOf(name)] }),
      application_master: otpModule({
        get_child: [
          [1],
          (master: Pid) => (master === this.top ? tuple(master, atom(SYSTEM_SUPERVISOR)) : badarg()),
        ],
      }),
    };
  }
}
