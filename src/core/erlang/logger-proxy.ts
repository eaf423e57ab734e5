import { actor } from '../actor/actor.ts';
import type { ActorSelf } from '../actor/actor-self.ts';
import type { Logger } from '../platform/logger.ts';
import { asService } from '../process/index.ts';
import { Atom, atom } from '../term/atom.ts';
import { Pid } from '../term/identifiers.ts';
import { inspectTerm } from '../term/print.ts';
import { Tuple } from '../term/tuple.ts';
import { FormatError, ioFormat } from './io-lib.ts';

const LOG = atom('log');
/** Longer log events are cut to this number of characters. */
const MAX_TEXT = 10_000;

const LEVELS: Readonly<Record<string, 'error' | 'warn' | 'info' | 'debug'>> = {
  emergency: 'error',
  alert: 'error',
  critical: 'error',
  error: 'error',
  warning: 'warn',
  notice: 'info',
  info: 'info',
  debug: 'debug',
};

/**
 * Defines the processes `logger_proxy` and `logger`, which write log events of Erlang nodes to our log. An
 * Erlang node sends us what a process logs if the group leader of that process runs here. An example is the
 * crash of a process that we have spawned there.
 *
 * An event is `{log, Level, Format, Args, Meta}` or `{log, Level, Report, Meta}`.
 */
export const loggerProxy = asService(actor('logger_proxy', setupLoggerProxy));

function setupLoggerProxy(self: ActorSelf, logger: Logger): void {
  self.onMessage(isEvent, (event) => {
    const { elements } = event;
    const level = elements[1] instanceof Atom ? LEVELS[elements[1].name] : undefined;
    if (level === undefined) return;
    const text = event.length === 5 ? formatted(elements[2], elements[3]) : reportText(elements[2]);
    const pid = pidOf(elements.at(-1));
    const source = pid === undefined ? 'another node' : `${pid.node} (${inspectTerm(pid)})`;
    const message = `logged on ${source}: ${text.trim().slice(0, MAX_TEXT)}`;
    if (level === 'debug') logger.debug('otp', message);
    else if (level === 'info') logger.info('otp', message);
    else logger.report(level === 'warn' ? 'ERLANG_WARNING' : 'ERLANG_ERROR', message);
  });
}

function isEvent(message: unknown): message is Tuple {
  return (
    message instanceof Tuple && message.elements[0] === LOG && (message.length === 4 || message.length === 5)
  );
}

/** If the arguments do not fit the format, returns both in Erlang syntax. */
function formatted(format: unknown, args: unknown): string {
  try {
    return ioFormat(format, args);
  } catch (error) {
    if (!(error instanceof FormatError)) throw error;
    return `${inspectTerm(format)} ${inspectTerm(args)}`;
  }
}

/** Returns the text of `{string, Text}`, or the term of `{report, Term}` in Erlang syntax. */
function reportText(report: unknown): string {
  if (report instanceof Tuple && report.length === 2 && report.elements[0] === atom('string'))
    return formatted('~ts', [report.elements[1]]);
  return inspectTerm(report instanceof Tuple && report.length === 2 ? report.elements[1] : report);
}

function pidOf(meta: unknown): Pid | undefined {
  if (typeof meta !== 'object' || meta === null) return undefined;
  const pid = meta instanceof Map ? meta.get(atom('pid')) : (meta as { pid?: unknown }).pid;
  return pid instanceof Pid ? pid : undefined;
}
