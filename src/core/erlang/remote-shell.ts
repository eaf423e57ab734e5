/**
 * Explains to somebody who starts a remote shell (`erl -remsh`, `iex --remsh`) that this node has none.
 *
 * - OTP 26 and later, with `erl` or `iex`: the shell first loads its own module, prints the reason why that
 *   fails, and ends.
 * - Earlier releases of OTP: `erl` calls `shell:start/0`. That function prints the reason in the terminal,
 *   and the shell ends.
 * - Elixir 1.14 and earlier: `iex` looks for the module `Elixir.IEx`, prints that it is missing, and ends.
 */
import type { Self } from '../process/index.ts';
import { type Atom, atom } from '../term/atom.ts';
import type { ExportedModules } from './exports.ts';
import { otpModule } from './otp-module.ts';

const EXPLANATION = 'runs JavaScript and has no shell; call its exported functions with erpc:call/4';

/** Returns the reason why the module of a shell cannot be loaded, or undefined for another module. */
export function noShell(module: string): Atom | undefined {
  return module === 'shell' || module === 'iex' ? atom(`it ${EXPLANATION}`) : undefined;
}

export const remoteShell: ExportedModules = {
  shell: otpModule({
    start: [
      [0],
      function () {
        // The terminal first links to the process that we return, and then answers its request to print.
        return this.spawn((self: Self) => self.io.write(`${self.node} ${EXPLANATION}\n`));
      },
    ],
  }),
};
