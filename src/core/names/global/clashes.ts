/** Runs the resolvers of a join, each on the node of our process with that name. */

import { messageOf } from '../../errors.ts';
import type { Logger } from '../../platform/logger.ts';
import { Down, mfa, type ProcessSystem, type Self } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import type { Ref } from '../../term/identifiers.ts';
import { Tuple } from '../../term/tuple.ts';
import { showTerm } from '../../term/value-text.ts';
import type { Clash } from './actions.ts';
import { NO_ANSWER } from './exchange.ts';
import { isStandard, RESOLVE_LIMIT_MS, type Resolvers } from './resolvers.ts';

interface Context {
  readonly processes: ProcessSystem;
  readonly logger: Logger;
  readonly resolvers: Resolvers;
}

/** Returns one answer for each clash. */
export async function resolveClashes(
  self: Self,
  clashes: readonly Clash[],
  context: Context,
): Promise<unknown[]> {
  const run = (clash: Clash): Promise<unknown> => runResolver(self, clash, context);
  const isQuick = ({ ours, ourResolver }: Clash): boolean =>
    ours.node === self.node && isStandard(ourResolver);
  const begun = clashes.map((clash) => (isQuick(clash) ? run(clash) : undefined));
  const answers: unknown[] = [];
  for (const [at, clash] of clashes.entries()) answers.push(await (begun[at] ?? run(clash)));
  return answers;
}

async function runResolver(
  self: Self,
  { name, ours, theirs, ourResolver }: Clash,
  context: Context,
): Promise<unknown> {
  const { resolvers, processes, logger } = context;
  const args = [ourResolver, name, theirs, ours] as const;
  if (ours.node === self.node) return await resolvers.run(...args);
  // As with Erlang's `erpc`, the process that runs the function ends with the answer as its exit reason.
  const reference = processes.makeRef();
  const call = [reference, atom('global'), atom('resolve_it'), [...args]];
  try {
    const pid = await self.spawnOn(ours.node, mfa('erpc', 'execute_call', call), [], { monitor: true });
    const isEnd = (message: unknown): message is Down => message instanceof Down && message.pid === pid;
    const { reason } = await self.receive(isEnd, { timeout: RESOLVE_LIMIT_MS });
    const [ref, kind, value] = reason instanceof Tuple ? reason.elements : [];
    const isAnswer = (ref as Partial<Ref> | undefined)?.key === reference.key && kind === atom('return');
    return isAnswer ? value : NO_ANSWER;
  } catch (error) {
    const text = `${ours.node} cannot run the resolver of the global name ${showTerm(name)}`;
    logger.report('GLOBAL_NAME_CONFLICT', `${text}, so ${theirs} gets the name: ${messageOf(error)}`);
    return NO_ANSWER;
  }
}
