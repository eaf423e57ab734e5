/** Makes a node reachable: listens for other nodes, and registers the port with the port mapper (EPMD). */

import type { NodeToRegister } from '../epmd/client.ts';
import { EpmdKeeper } from '../epmd/keeper.ts';
import type { Driver } from '../erlang/system-tree.ts';
import { messageOf } from '../errors.ts';
import { aliveOf } from '../node-name.ts';
import type { CoreRuntime } from './index.ts';

export class Ports {
  /** The client of the port mapper. A restart of the system process `epmd` replaces it. */
  epmd: EpmdKeeper;
  readonly #runtime: CoreRuntime;
  /** Whether the system process `epmd` has taken over `epmd`. */
  #isOwned = false;

  constructor(runtime: CoreRuntime) {
    this.#runtime = runtime;
    this.epmd = this.#makeKeeper();
  }

  /**
   * If the user chooses no port, the node may need another one than the first: `nodePort` may be taken, or
   * the operating system may give it the port of the port mapper, which could then not start.
   */
  async listen(host: string | undefined, given: number | undefined): Promise<number> {
    const { options, connections, logger } = this.#runtime;
    const { mode, nodePort, port: mapperPort } = options.epmd;
    let port = given ?? nodePort ?? 0;
    const listener = await connections.listen(host, port).catch((error: unknown) => {
      if (given !== undefined || nodePort === undefined) throw error;
      logger.report(
        'NODE_PORT_UNAVAILABLE',
        `epmd.nodePort: other nodes cannot find this node there: ${messageOf(error)}`,
      );
      port = 0;
      return connections.listen(host, port);
    });
    if (port !== 0 || listener.port !== mapperPort || mode === 'off') return listener.port;
    const another = await connections.listen(host, port);
    await listener.close();
    return another.port;
  }

  /** Undefined if the node does not listen. */
  get registration(): NodeToRegister | undefined {
    const { name, port, options } = this.#runtime;
    return port === undefined ? undefined : { name: aliveOf(name), port, hidden: options.hidden };
  }

  /**
   * The node is already registered when the system process `epmd` starts for the first time. If this process
   * crashes, the next process registers the node again.
   */
  driver(): Driver {
    const first = this.epmd;
    if (!this.#isOwned) {
      this.#isOwned = true;
      return { start: () => Promise.resolve(), stop: () => first.stop() };
    }
    const keeper = this.#makeKeeper();
    this.epmd = keeper;
    return {
      start: async () => {
        await first.stop();
        // The node keeps its creation, because its pids contain it.
        await keeper.start(this.registration);
      },
      stop: () => keeper.stop(),
    };
  }

  #makeKeeper(): EpmdKeeper {
    const { options, env, telemetry, logger } = this.#runtime;
    return new EpmdKeeper({
      streams: env.streams,
      clock: env.clock,
      random: env.random,
      host: env.host,
      telemetry,
      logger,
      mode: options.epmd.mode,
      port: options.epmd.port,
      isBesideErlang: options.epmd.isUsualPort && env.host.hasErlang === true,
      listenHost: options.epmd.host,
      nodeHost: options.listen === false ? '127.0.0.1' : options.listen.host,
      maxSockets: options.limits.unauthenticatedSockets,
    });
  }
}
