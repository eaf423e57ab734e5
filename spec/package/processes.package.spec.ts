/** Runs the files and commands of "Several processes on one machine" with the packed package and real pm2. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { UNSHARE } from '../support/namespaces.ts';
import { describeNetns } from '../support/netns/lab.ts';
import { npmInstall, run, sharedPackage } from '../support/packed.ts';
import { ROOT } from '../support/suites.ts';

const PAGE = readFileSync(join(ROOT, 'docs/operations/processes.md'), 'utf8');
const FILES = Object.fromEntries(
  [...PAGE.matchAll(/`([\w.]+js)`:\n\n```js\n(.*?)^```/gms)].map(([, name, code]) => [name, code]),
);
const [SEED, PM2_START, PM2_RELOAD, CLUSTER, CONTAINER] = [...PAGE.matchAll(/```sh\n(.*?)\n```/gs)].flatMap(
  ([, lines]) => lines.split('\n'),
);

/** The page's entity, in which each deposit also has a step of half a second. */
const BANK_WITH_STEPS = `
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { entity } from 'beamish';

export const Account = entity('account', { state: { balance: 0 } }, (self) => {
  const mail = (balance, signal) => {
    appendFileSync('steps', self.key + ' ' + balance + '\\n');
    return sleep(500, 0, { signal });
  };
  const receipt = self.task('receipt', ({ step }, balance) => step('mail', ({ signal }) => mail(balance, signal)), { overlap: 'queue' });
  return {
    deposit: (amount) => (receipt.start((self.state.balance += amount)), self.state.balance),
    balance: () => self.state.balance,
  };
});`;

/** Sends its request on a connection that the server had accepted before it stopped listening. */
const LATE_REQUEST = `
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';

const isListening = () => fetch('http://127.0.0.1:3000/ada').then(() => true, () => false);
const server = spawn('node', ['server.mjs'], { stdio: 'inherit' });
while (!(await isListening())) await sleep(20);
const socket = connect(3000, '127.0.0.1');
const response = text(socket);
await once(socket, 'connect');
server.kill();
while (await isListening()) await sleep(20);
socket.write('POST /ada HTTP/1.0\\r\\n\\r\\n');
console.log(await response);`;

describeNetns('several processes on one folder', () => {
  let project: string;

  beforeAll(async () => {
    project = mkdtempSync(join(tmpdir(), 'beamish-processes-'));
    writeFileSync(join(project, 'package.json'), '{}');
    await npmInstall(project, (await sharedPackage()).filename, 'pm2');
    return () => rmSync(project, { recursive: true });
  });

  /** The end of the pid namespace also ends pm2's daemon. */
  async function inNewFolder(changes: object, ...command: string[]): Promise<string> {
    const folder = mkdtempSync(join(project, 'app-'));
    for (const [name, code] of Object.entries({ ...FILES, ...changes }))
      writeFileSync(join(folder, name), code);
    const quiet = [
      'PM2_DISABLE_VERSION_CHECK=true',
      'PM2_DISCRETE_MODE=true',
      'npm_config_update_notifier=false',
    ];
    const env = ['env', `HOME=${folder}`, ...quiet];
    const shell = ['sh', '-c', 'ip link set lo up && timeout 280 "$@"; exit $?', '-'];
    const [unshare, ...args] = [...UNSHARE, '--net', '--pid', '--mount-proc', '--kill-child', ...shell];
    const { stdout, stderr } = await run(unshare, [...args, ...env, ...command], folder);
    expect(stderr).toBe('');
    return stdout;
  }

  const WEIGHTED = FILES['server.mjs'].replace(
    /^const node = .*/m,
    /^const node = .*entityWeight.*/m.exec(PAGE)![0],
  );

  it.each([
    ['pm2 with reloads', {}, [PM2_START, PM2_RELOAD, SEED, PM2_RELOAD]],
    ['pm2 with entityWeight', { 'server.mjs': WEIGHTED }, [PM2_START, PM2_RELOAD]],
    ['node:cluster', {}, [CLUSTER, SEED]],
    ['a server beside scripts', {}, ['node server.mjs', SEED, SEED, SEED]],
  ])('%s gives no stale read, repeated step or failed call', async (_, changes, commands) => {
    const load = join(import.meta.dirname, 'processes-load.mjs');
    const counts = await inNewFolder({ 'bank.mjs': BANK_WITH_STEPS, ...changes }, 'node', load, ...commands);
    expect(JSON.parse(counts)).toMatchObject({ stale: 0, repeated: 0, failed: 0 });
  });

  it('a server that shuts down answers the first request of a connection that it has accepted', async () => {
    expect(await inNewFolder({ 'late.mjs': LATE_REQUEST }, 'node', 'late.mjs')).toMatch(/ 200 OK.*\n10\n/s);
  });

  it('two containers with their addresses and one cookie serve at the same time', async () => {
    const deposit = `until node -e "fetch('http://127.0.0.1:3000/ada', { method: 'POST' }).then((r) => r.text()).then((text) => process.stdout.write(text), () => process.exit(1))"; do :; done`;
    const script = `
        export SECRET=one-long-secret-of-this-test
        mount -t tmpfs none /run
        ip netns add 1; ip netns add 2
        ip link add eth netns 1 type veth peer name eth netns 2
        for n in 1 2; do
          ip -n $n address add 10.9.0.$n/24 dev eth; ip -n $n link set eth up; ip -n $n link set lo up
        done
        for n in 1 2; do
          CONTAINER_IP=10.9.0.$n ip netns exec $n unshare --pid --fork --mount-proc sh -c '${CONTAINER}' &
          ip netns exec $n sh deposit.sh
        done
        ip netns exec 1 sh deposit.sh`;
    expect(await inNewFolder({ 'deposit.sh': deposit }, 'sh', '-ec', script)).toBe('10\n20\n30\n');
  });
});
