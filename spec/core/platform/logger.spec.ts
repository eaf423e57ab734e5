import { channel } from 'node:diagnostics_channel';
import { connect } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { LogRecord } from '../../../src/core/platform/index.ts';
import type { WarningCode } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import type { Node, NodeOptions } from '../../../src/index.ts';
import { runtimeOf } from '../../../src/node.ts';
import { Nodes, useNodes } from '../../support/nodes.ts';

describe('a log function of the program', () => {
  const nodes = useNodes();

  it.each<[string, (record: LogRecord) => void]>([
    [
      'throws',
      () => {
        throw new Error('disk full');
      },
    ],
    ['rejects', (async () => Promise.reject(new Error('disk full'))) as () => void],
  ])('that %s loses only the current line, and the node continues to work', async (_, write) => {
    const node = await nodes.named('mute', { env: { ...platformEnv(), log: { write } } });
    const failures = channel('beamish:log.failed');
    const failed = new Promise<unknown>((resolve) => {
      const hear = (event: unknown): void => {
        const { node: whose, area } = event as { readonly node: string; readonly area: string };
        if (whose !== node.name || area !== 'handshake') return;
        failures.unsubscribe(hear);
        resolve(event);
      };
      failures.subscribe(hear);
    });
    const socket = connect(node.port!, '127.0.0.1', () => socket.write(Buffer.of(0, 1, 120)));
    socket.on('error', () => {});
    await new Promise((resolve) => socket.once('close', resolve));
    expect(await failed).toMatchObject({
      level: 'warn',
      area: 'handshake',
      message: expect.stringContaining('127.0.0.1'),
      error: new Error('disk full'),
    });
    expect(node.inspect().counters['log.failed']).toBeGreaterThan(0);
    const other = await nodes.start();
    expect(await other.ping(node.name)).toBe('pong');
  });
});

describe('the option log', () => {
  let nodes: Nodes;
  beforeEach(async () => {
    nodes = await Nodes.open();
  });
  afterEach(async () => {
    await nodes.close();
    vi.restoreAllMocks();
  });

  const LEVELS = ['debug', 'info', 'warn', 'error'] as const;
  const CODES: Readonly<Record<string, WarningCode>> = { warn: 'ERLANG_WARNING', error: 'ERLANG_ERROR' };
  const logAll = (node: Node): void => {
    const { logger } = runtimeOf(node);
    logger.debug('otp', 'one debug line');
    logger.info('otp', 'one info line');
    logger.report(CODES.warn!, 'one warn line');
    logger.report(CODES.error!, 'one error line');
  };
  const ours = (lines: readonly string[]): string[] =>
    lines.flatMap((line) => /one \w+ line/.exec(line) ?? []);

  it.each<[NodeOptions['log'], readonly string[]]>([
    [undefined, ['warn', 'error']],
    ['debug', LEVELS],
    ['info', ['info', 'warn', 'error']],
    ['warn', ['warn', 'error']],
    ['error', ['error']],
    ['silent', []],
  ])('%j writes the levels %j to standard error, one line each', async (log, levels) => {
    const written: string[] = [];
    vi.spyOn(process.stderr, 'write').mockImplementation((text, ...rest) => {
      written.push(String(text));
      for (const done of rest) if (typeof done === 'function') done(null);
      return true;
    });
    const node = await nodes.start({ env: {}, ...(log === undefined ? {} : { log }) });
    logAll(node);
    expect(ours(written)).toEqual(levels.map((level) => `one ${level} line`));
    for (const line of written) expect(line).toMatch(/^\S+Z (debug|info|warn|error) \S+ \w+: .*\n$/);
  });

  it('does not hide the debug lines of an area that node.debug() has switched on', async () => {
    const node = await nodes.start({ log: 'error' });
    node.debug('otp', true);
    logAll(node);
    node.debug('otp', false);
    logAll(node);
    expect(ours(nodes.log.map(({ message }) => message))).toEqual([
      'one debug line',
      'one error line',
      'one error line',
    ]);
  });

  it('may be missing if env has a log, which then gets all lines of level info and above', async () => {
    logAll(await nodes.start({ env: { log: { write: nodes.write } } }));
    expect(ours(nodes.log.map(({ message }) => message))).toEqual([
      'one info line',
      'one warn line',
      'one error line',
    ]);
  });

  it.each([
    ['the fields first if the logger has bindings(), like pino', { bindings: () => ({}) }, true, false],
    ['the text first to other loggers, such as winston and console', {}, false, false],
    ['debug lines too if the logger is at that level', { isLevelEnabled: () => true }, false, true],
  ])('passes %s', async (_, more, isFieldsFirst, hasDebug) => {
    const got: unknown[][] = [];
    const logger = Object.fromEntries(
      LEVELS.map((level) => [level, (...args: unknown[]) => got.push([level, ...args])]),
    ) as unknown as Console;
    const node = await nodes.start({ log: { ...logger, ...more } });
    got.length = 0;
    logAll(node);
    const expected = LEVELS.slice(hasDebug ? 0 : 1).map((level) => {
      const code = CODES[level];
      const fields = { node: node.name, area: 'otp', ...(code && { code }) };
      const text = `one ${level} line${code ? ` [${code}]` : ''}`;
      return isFieldsFirst ? [level, fields, text] : [level, text, fields];
    });
    expect(got).toEqual(expected);
    expect(nodes.log).toEqual([]);
  });
});
