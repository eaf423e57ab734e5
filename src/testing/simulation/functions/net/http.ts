/** `node:http` for simulated programs: each start has its own agents, and dates follow its clock. */
import http from 'node:http';
import https from 'node:https';
import { currentGuest, type Guest } from '../guest.ts';
import { type Replacement, replace } from '../replace.ts';

type Agent = http.Agent & {
  readonly options: http.AgentOptions;
  totalSocketCount: number;
  addRequest(request: object, ...options: unknown[]): void;
};

/** Returns a function that makes one value for each start of a program. */
export function perGuest<T>(make: (guest: Guest) => T): (guest: Guest) => T {
  const values = new WeakMap<Guest, T>();
  return (guest) => {
    return values.getOrInsertComputed(guest, () => make(guest));
  };
}

const ownAgents = new WeakSet<object>();

/** Gives each program its own `globalAgent`, which it may change, replace and destroy. */
function globalAgentOf(module: typeof http | typeof https): () => (() => void)[] {
  const stateOf = perGuest(() => {
    const agent = new module.Agent({ keepAlive: true, scheduling: 'lifo', timeout: 5_000 }) as Agent;
    ownAgents.add(agent);
    return { agent };
  });
  return () => {
    const before = Object.getOwnPropertyDescriptor(module, 'globalAgent')!;
    let shared = module.globalAgent;
    // Requests, and `import { globalAgent }`, find the agent of the test without the property below.
    const restore = replace({
      object: shared,
      name: 'addRequest',
      simulated({ guest, self, args: [request, ...options], real }) {
        const { agent } = stateOf(guest);
        if (agent === self) return real();
        return agent.addRequest(Object.assign(request as object, { agent }), ...options);
      },
    });
    Object.defineProperty(module, 'globalAgent', {
      configurable: true,
      enumerable: true,
      get() {
        const guest = currentGuest();
        return guest ? stateOf(guest).agent : shared;
      },
      set(agent: Agent) {
        const guest = currentGuest();
        if (guest) stateOf(guest).agent = agent;
        else {
          shared = agent;
          before.set?.call(module, agent);
        }
      },
    });
    const value = (): PropertyDescriptor => (before.get ? before : { ...before, value: shared });
    return [restore, () => void Object.defineProperty(module, 'globalAgent', value())];
  };
}
const GLOBAL_AGENTS = [http, https].map(globalAgentOf);

let lastPool = 0;

/** Programs may share an agent. Each has its own sockets in it, which leave the agent at its end. */
const poolOf = perGuest((guest) => {
  const pool = { prefix: `${++lastPool} `, agents: new Set<Agent>() };
  guest.onEnd(() => {
    if (guest.isAlive()) return;
    for (const agent of pool.agents)
      for (const lists of [agent.sockets, agent.freeSockets, agent.requests])
        for (const [name, list] of Object.entries(lists)) {
          if (!name.startsWith(pool.prefix)) continue;
          if (lists !== agent.requests) agent.totalSocketCount -= list!.length;
          Reflect.deleteProperty(lists, name);
        }
  });
  return pool;
});

const POOL_NAME: Replacement = {
  object: http.Agent.prototype,
  name: 'getName',
  simulated({ guest, self, real }) {
    if (ownAgents.has(self as Agent)) return real();
    const { prefix, agents } = poolOf(guest);
    agents.add(self as Agent);
    return `${prefix}${real()}`;
  },
};

/** Node.js takes the header `Date` from the real clock. */
const DATE_HEADER: Replacement = {
  object: http.OutgoingMessage.prototype,
  name: '_storeHeader',
  simulated({ self, args: [, headers], real }) {
    real();
    const message = self as { readonly sendDate: boolean; _header: string };
    const names: unknown[] = Array.isArray(headers) ? headers.flat() : Object.keys(headers ?? {});
    if (!message.sendDate || names.some((name) => /^date$/i.test(String(name)))) return;
    message._header = message._header.replace(/(?<=\r\nDate: )[^\r]*/, new Date().toUTCString());
  },
};

export function replaceHttp(): (() => void)[] {
  return [...GLOBAL_AGENTS.flatMap((install) => install()), ...[POOL_NAME, DATE_HEADER].map(replace)];
}
