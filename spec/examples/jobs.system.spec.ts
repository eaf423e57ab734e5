import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { within } from '../support/netns/ip.ts';
import { describeNetns, NetLab } from '../support/netns/lab.ts';
import { Program } from '../support/program.ts';

const path = (file: string) => fileURLToPath(new URL(`../../${file}`, import.meta.url));
const FETCH = 'process.stdout.write(await (await fetch(process.argv[1])).text())';

describeNetns('jobs/main.ts', () => {
  it('does all accepted jobs, although nodes are killed', { timeout: 300_000 }, async () => {
    const net = new NetLab();
    onTestFinished(() => net.close());
    const { namespace } = net.host('jobs', { bridge: net.bridge('lan'), address: '10.81.0.2' });
    const cwd = mkdtempSync(join(tmpdir(), 'beamish-jobs-'));
    onTestFinished(() => rmSync(cwd, { recursive: true }));
    const env = { BEAMISH_COOKIE: 'jobs' };
    const run = (...args: readonly string[]) =>
      new Program(within(namespace, [process.execPath, ...args], { cwd }), { env });

    const start = async () => {
      const program = run('--import', import.meta.resolve('tsx'), path('examples/jobs/main.ts'));
      await program.until((lines) => lines.some((line) => line.startsWith('metrics: ')));
      return program;
    };
    const submit = async (program: Program, name: string) => {
      for (let i = 0; i < 40; i += 1) program.write(`${name} ${i}`);
      const answer = new RegExp(`^(accepted|refused): ${name} 39`);
      return program.until((lines) => lines.find((line) => answer.test(line)));
    };

    const queue = await start();
    await queue.until((lines) => lines.includes('the queue is here, with 0 jobs'));
    // The only worker does two jobs a second. On a very busy machine, jobs may arrive as slowly.
    for (let round = 1; !(await submit(queue, `early${round}`)).startsWith('refused'); round += 1);
    const [client, worker, other] = await Promise.all([start(), start(), start()]);
    const programs = [queue, client, worker, other];
    const said = (what: string) =>
      programs.flatMap(({ lines }) =>
        lines.flatMap((line) => (line.startsWith(`${what}: `) ? [line.slice(what.length + 2)] : [])),
      );
    const allDone = () => expect.poll(() => said('done')).toEqual(expect.arrayContaining(said('accepted')));

    await submit(client, 'first');
    await worker.end('SIGKILL');
    await allDone();
    expect(said('accepted').length).toBeGreaterThanOrEqual(20);

    await submit(client, 'second');
    await queue.end('SIGKILL');
    await allDone();
    expect([...client.lines, ...other.lines].join()).toMatch(/the queue is here, with [1-9]/);

    const url = client.lines.find((line) => line.startsWith('metrics: '))!.slice('metrics: '.length);
    const page = run('--input-type=module', '-e', FETCH, url);
    await page.until((lines) => lines.some((line) => line.startsWith('beamish_call_duration_seconds_count')));
  });
});
