/** Checks the options `env` and `log`. They come first, because the other checks use the environment. */

import { showChoice, showWord, wrongOption } from '../checks.ts';
import type { AppLogger, Env, LogLevel } from '../platform/index.ts';
import { LOG_LEVELS, logTo } from '../platform/logger.ts';
import type { Start } from './option-table.ts';
import type { CoreOptions } from './options.ts';

/** Returns the platform, with the parts that the options replace. */
export function envOf({ env: given, log }: CoreOptions, platform: Env): Env {
  const parts = checkEnv('env', given);
  // These parts belong to the real program. So a node with its own clock, as in a simulation, does not get
  // them.
  const { rejections, endings, watchdog, workers, stopSignals, tracing, whenCollected, ...rest } = platform;
  const env: { -readonly [K in keyof Env]: Env[K] } = parts.clock === undefined ? { ...platform } : rest;
  const others = [
    'rejections',
    'watchdog',
    'workers',
    'stopSignals',
    'tracing',
    'whenCollected',
    'isSimulated',
    'started',
  ] as const;
  for (const part of [...ENV_PARTS, ...others])
    if (parts[part] !== undefined) Object.assign(env, { [part]: parts[part] });
  if (isLogger(log)) env.log = logTo(log);
  return env;
}

const isLogger = (log: CoreOptions['log']): log is AppLogger =>
  (typeof log === 'object' || typeof log === 'function') &&
  LOG_LEVELS.every((level) => typeof log[level] === 'function');

export function checkLog(
  option: string,
  log: NonNullable<CoreOptions['log']>,
  { options }: Start,
): LogLevel | 'silent' {
  if (options.log === undefined && options.env?.log !== undefined) return 'info';
  if (isLogger(log)) return log.isLevelEnabled?.('debug') === true ? 'debug' : 'info';
  const levels = [...LOG_LEVELS, 'silent'] as const;
  if (levels.includes(log)) return log;
  const expected = `one of ${levels.join(', ')}, or a logger with the methods ${LOG_LEVELS.join(', ')}`;
  throw wrongOption(option, expected, showChoice(log, levels));
}

const ENV_PARTS = ['clock', 'random', 'streams', 'datagrams', 'resolver', 'host', 'log'] as const;

export function checkEnv(option: string, given: CoreOptions['env'] = {}): Partial<Env> {
  if (typeof given !== 'object') throw wrongOption(option, 'an object', showWord(given));
  for (const part of ENV_PARTS)
    if (given[part] !== undefined && (typeof given[part] !== 'object' || given[part] === null))
      throw wrongOption(
        `${option}.${part}`,
        'an object, or undefined for the default',
        showWord(given[part]),
      );
  return given;
}
