import { resolve } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { SimCluster } from '../../../src/testing/index.ts';
import { callingPlaces } from '../../../src/testing/simulation/functions/callers.ts';
import { callersFile, replayCommand } from '../../../src/testing/simulation/replay.ts';
import { collect } from '../../support/collected.ts';

afterEach(() => void vi.unstubAllEnvs());

function pretend(name: 'platform' | 'argv' | 'execArgv', value: unknown): void {
  const real = process[name];
  Object.defineProperty(process, name, { value });
  onTestFinished(() => void Object.defineProperty(process, name, { value: real }));
}

it('the file of the test is relative to the project', () => {
  expect(callersFile()).toBe('spec/testing/simulation/replay.spec.ts');
});

it.each(['my app/a.ts', 'é #1/100%.ts', 'apps (x86)/a.ts'])('a stack frame in %s gives a path', (name) => {
  const path = resolve(name);
  const url = pathToFileURL(path).href;
  for (const file of [path, path.replaceAll('\\', '/'), url, `${url}?version=2`])
    expect(callingPlaces(`Error\n    at test (${file}:3:14)`)).toEqual([`${path}:3:14`]);
});

it('the command quotes a file with a space or a quote in its name', () => {
  pretend('platform', 'linux');
  expect(replayCommand(1, "it's my.test.ts")).toBe("BEAMISH_SIM_SEED=1 npx vitest run 'it'\\''s my.test.ts'");
});

it('under Jest, the command starts Jest, with its option for ES modules', () => {
  pretend('platform', 'linux');
  pretend('argv', ['node', '/shop/node_modules/jest-worker/build/processChild.js']);
  vi.stubEnv('JEST_WORKER_ID', '2');
  expect(replayCommand(7, '[id].test.ts')).toBe(
    "BEAMISH_SIM_SEED=7 npx jest --runTestsByPath '[id].test.ts'",
  );
  pretend('execArgv', ['--experimental-vm-modules']);
  expect(replayCommand(7, 'a.test.ts')).toContain(' NODE_OPTIONS=--experimental-vm-modules npx jest ');
});

it('on Windows, the command is for cmd.exe, except in Git Bash', () => {
  pretend('platform', 'win32');
  vi.stubEnv('MSYSTEM', '');
  expect(replayCommand(7, "o'brien.ts")).toBe(
    `cmd --% /c "set BEAMISH_SIM_SEED=7&& npx vitest run "o'brien.ts""`,
  );
  const faults = { point: 'step "a & b" | %PATH% > ^!\\' };
  const [, json] = /FAULTS=(\{"point":"[^"&|%>^!]*"\})&& /.exec(replayCommand(7, 'a.ts', faults))!;
  expect(JSON.parse(json!)).toEqual(faults);
  vi.stubEnv('MSYSTEM', 'MINGW64');
  expect(replayCommand(7, 'a.ts')).toBe('BEAMISH_SIM_SEED=7 npx vitest run a.ts');
});

it('a test that runs many simulations keeps only its first cluster in memory', async () => {
  const simulate = async (seed: number) => {
    await using cluster = new SimCluster({ seed });
    return new WeakRef(cluster);
  };
  const clusters = [await simulate(1), await simulate(2), await simulate(3)];
  await setImmediate();
  collect();
  expect(clusters[1]!.deref()).toBeUndefined();
});
