import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished, vi } from 'vitest';
import { streams } from '../../../../src/core/platform/node/streams.ts';
import { startSuccessor } from '../../../../src/core/platform/node/successor.ts';

vi.mock('node:child_process', { spy: true });
vi.mock('../../../../src/core/own-files.ts', async (original) => {
  const { pathToFileURL } = await import('node:url');
  const { compiled } = await import('../../../support/compiled.ts');
  return { ...(await original<object>()), PORT_MAPPER_FILE: pathToFileURL(compiled('src/beamish-epmd')) };
});

it('under node --watch, the port mapper sends one answer for its start and one for each socket', async () => {
  vi.stubEnv('WATCH_REPORT_DEPENDENCIES', '1');
  const starting = startSuccessor();
  vi.unstubAllEnvs();
  const child: ChildProcess = vi.mocked(spawn).mock.results[0]!.value;
  onTestFinished(() => void child.kill());
  const messages: unknown[] = [];
  child.on('message', (message) => messages.push(message));
  const successor = await starting;
  await successor.give(await streams.listen({ host: '127.0.0.1', port: 0 }, () => {}), false);
  expect(messages).toEqual(['', '']);
  successor.release();
  await once(child, 'disconnect');
});
