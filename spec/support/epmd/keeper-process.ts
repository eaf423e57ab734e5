/**
 * Runs an `EpmdKeeper` in an operating system process that a test can kill. Arguments: the port of the port mapper, a node name and the
 * port of the node. It prints a line of JSON after each registration. `role` says whether this process runs the port mapper.
 */
import { subscribe } from 'node:diagnostics_channel';
import { EpmdKeeper } from '../../../src/core/epmd/keeper.ts';
import { Telemetry } from '../../../src/core/platform/events.ts';
import { Logger } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';

const [epmdPort, name = '', port] = process.argv.slice(2);
const env = platformEnv();
const keeper = new EpmdKeeper({
  ...env,
  telemetry: new Telemetry(name),
  logger: new Logger(env.log, env.clock, name),
  mode: 'auto',
  port: Number(epmdPort),
  listenHost: '127.0.0.1',
  maxSockets: 128,
});
const tell = (creation: unknown): void => {
  process.stdout.write(`${JSON.stringify({ role: keeper.role, creation })}\n`);
};
subscribe('beamish:epmd.registered', (message) => tell((message as { creation: number }).creation));
process.on('SIGTERM', () => void keeper.stop());
await keeper.start({ name, port: Number(port), hidden: false });
