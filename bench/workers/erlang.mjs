/** Starts Erlang nodes beside a worker, and their port mapper. The fleet ends them together with the worker. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { onLoopback } from './beamish.mjs';
import { HOST, retry, start } from './servers.mjs';

export const startEpmd = (port, host = HOST) => start('epmd', ['-port', `${port}`, '-address', host]);

/** Returns a function that writes a call to the script, and resolves with the number that the script prints. */
export async function startErlang(script, args, { epmdPort, host = HOST, flags = '' }) {
  await retry(() => once(connect(epmdPort, host).end(), 'connect'));
  const address = `-kernel inet_dist_use_interface {${host.replaceAll('.', ',')}}`;
  const path = fileURLToPath(new URL(`../${script}`, import.meta.url));
  const { stdin, stdout } = spawn('escript', [path, ...args], {
    env: {
      ...process.env,
      ERL_EPMD_PORT: `${epmdPort}`,
      ERL_FLAGS: `-setcookie ${onLoopback().cookie} ${address} ${flags}`,
      ERL_CRASH_DUMP_SECONDS: '0',
    },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const lines = createInterface({ input: stdout })[Symbol.asyncIterator]();
  return async (call) => {
    stdin.write(`${call}.\n`);
    for (;;) {
      const { value, done } = await lines.next();
      if (done) throw new Error(`the Erlang node has ended during ${call}`);
      // The other lines are its log.
      if (/^=\d+$/.test(value)) return Number(value.slice(1));
    }
  };
}
