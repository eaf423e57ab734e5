/**
 * Turns warnings about a key into errors. Most are noticed in a timer or during a commit, where a throw would
 * end the program or damage the commit. So the mistake waits for a handler that can fail. Only the warnings
 * of `warn()` come here, and not those of `life.report()`.
 */
import type { Process } from '../../../core/process/index.ts';
import type { Life } from '../key/life.ts';
import type { StrictChecks } from '../key/strict-hooks.ts';
import { here, type Site } from '../key/warnings.ts';
import { lineOf, lineOfEntity } from './lines.ts';
import { mistakeOf } from './upgrades.ts';

const forNextHandler = new WeakMap<Process, string>();
const forThisHandler = new WeakMap<Process, string>();
const lastUses = new WeakMap<Process, Site>();

function take(mistakes: WeakMap<Process, string>, process: Process): string | undefined {
  const text = mistakes.get(process);
  mistakes.delete(process);
  return text && `strict: ${text}`;
}

function throwAny(mistakes: WeakMap<Process, string>, process: Process): void {
  const text = take(mistakes, process);
  if (text !== undefined) throw new TypeError(text);
}

/** A comparison finds a change only afterwards, so the line of the change itself is unknown. */
function nearestLine(life: Life): string {
  const site = lastUses.get(life.process);
  return site
    ? `The last use of self.state was at ${lineOf(site)}`
    : `The entity is at ${lineOfEntity(life)}`;
}

export const KEY_CHECKS: Omit<StrictChecks, 'watchBody'> = {
  beforeWarning(life, code, text, hasLine) {
    switch (code) {
      case 'TASK_RUN_AWAITED':
        forThisHandler.set(life.process, text);
        break;
      case 'CHANGE_OUTSIDE_HANDLER':
        if (!forNextHandler.has(life.process))
          forNextHandler.set(life.process, hasLine ? text : `${text}. ${nearestLine(life)}`);
    }
  },
  afterUpgrade(life, upgrade) {
    const text = mistakeOf(upgrade, life.definition.options.state as Record<string, unknown>);
    if (text !== undefined)
      throw new TypeError(
        `strict: the upgrade of the entity at ${lineOfEntity(life)} is refused, and the stored state stays as it is. After that upgrade, ${life.fullKey} ${text}`,
      );
  },
  usesState: (process) => void lastUses.set(process, here()),
  takeMistake: (process) => take(forNextHandler, process),
  beforeHandler(process) {
    // The last handler may have thrown an error of its own.
    forThisHandler.delete(process);
    throwAny(forNextHandler, process);
  },
  handlerReturned: (process) => throwAny(forThisHandler, process),
};
