import { type Self, UNDEF } from '../process/index.ts';
import { ErlangError } from './erlang-error.ts';
import type { ExportedModules } from './exports.ts';

// biome-ignore lint/suspicious/noExplicitAny: the caller can send any terms; each function checks its own
type OtpFunction = (this: Self, ...args: any[]) => unknown;

/** Makes a replacement for a module of Erlang. As there, a wrong number of arguments fails with `undef`. */
export function otpModule(
  functions: Readonly<Record<string, readonly [arities: readonly number[], OtpFunction]>>,
): ExportedModules[string] {
  return Object.fromEntries(
    Object.entries(functions).map(([name, [arities, run]]) => {
      const checked = function (this: Self, ...args: readonly unknown[]): unknown {
        if (!arities.includes(args.length)) throw new ErlangError(UNDEF);
        return run.apply(this, [...args]);
      };
      return [name, Object.assign(checked, { arities })];
    }),
  );
}
