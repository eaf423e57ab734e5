import { startEmbeddedEpmd } from '../../core/epmd/server.ts';
import { Telemetry } from '../../core/platform/events.ts';
import { DEFAULT_LIMITS } from '../../core/platform/limits.ts';
import { Logger } from '../../core/platform/logger.ts';
import { EPMD_PORT, type SimNetwork } from './network.ts';
import { type SimEnv, simEnv } from './sim-env.ts';

/** A port mapper in a process of its own, like `epmd -daemon`, on a simulated machine. */
export class SimEpmd {
  readonly #env: SimEnv;
  readonly #name: string;

  constructor(network: SimNetwork, host: string) {
    this.#name = `epmd@${host}`;
    this.#env = simEnv(network, this.#name, { isNode: false });
  }

  get isAlive(): boolean {
    return this.#env.isAlive;
  }

  async start(): Promise<void> {
    const { streams, clock, random, host, log } = this.#env;
    await startEmbeddedEpmd({
      streams,
      clock,
      random,
      host,
      telemetry: new Telemetry(this.#name),
      logger: new Logger(log, clock, this.#name),
      addresses: [undefined],
      port: EPMD_PORT,
      maxSockets: DEFAULT_LIMITS.unauthenticatedSockets,
    });
  }

  kill(): void {
    this.#env.kill(false);
  }
}
