/** A real program, because a simulation does not show which timers keep one alive. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { freePort } from '../../../support/ports.ts';

const PROGRAM = `
import { entity, hosts, limiter, memory, startNode } from './src/index.ts';
const One = limiter('one', { concurrency: 2, rate: { count: 2, per: 3_600_000 } });
let began;
const both = new Promise((resolve) => { let left = 2; began = () => --left || resolve(); });
const Job = entity('job', { state: {} }, (self, key) => {
  const work = ({ signal }) => new Promise((resolve) => {
    if (key === 'polite') signal.addEventListener('abort', resolve);
    began();
  });
  const task = self.task('work', ({ step }) => step('work', work, { limiter: One('a') }));
  return { start: () => task.start() };
});
const local = { name: 'exit@127.0.0.1', cookie: 'exit', epmd: { port: Number(process.argv[1]) }, discovery: hosts(['exit@127.0.0.1']) };
const node = await startNode({ ...local, entities: [One, Job], storage: memory() });
for (const key of ['polite', 'deaf', 'waiting']) await node.client(Job(key)).start();
await both;
await node.stop();
await new Promise((resolve) => setImmediate(resolve));
console.log(process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length, 'timers');
`;

it('a program ends after node.stop(), although steps hold permits and wait', {
  tags: 'slow',
  timeout: 60_000,
}, async () => {
  const args = ['--import', 'tsx', '--input-type=module', '--eval', PROGRAM, `${await freePort()}`];
  expect((await promisify(execFile)(process.execPath, args)).stdout).toBe('0 timers\n');
});
