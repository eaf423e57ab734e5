/**
 * The counter of `durable.mjs` in other systems, with their default durability and without telemetry. Each
 * function returns the port of the system's own HTTP server, or a function that adds 1 to a key.
 */
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { createServer as createHttp2Server } from 'node:http2';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { startDatabase } from './database.mjs';
import { freePorts, HOST, retry } from './servers.mjs';

const find = (peers, name) => createRequire(join(peers, 'package.json')).resolve(name);
const load = (peers, name) => import(pathToFileURL(find(peers, name)));

/** The benchmark ends the children of a worker, unless the worker has crashed. */
function start(file, args, options) {
  const child = spawn(file, args, { stdio: ['ignore', 'ignore', 'inherit'], ...options });
  process.once('exit', () => child.kill());
}

async function post(port, path, body) {
  const json = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const response = await fetch(`http://${HOST}:${port}${path}`, { method: 'POST', ...json });
  if (!response.ok) throw new Error(`POST ${path}: ${await response.text()}`);
}

/** A Durable Object with SQLite. Its output gate holds the answer until the write is durable. */
export async function workerd({ folder, peers }) {
  const [port] = await freePorts(1);
  const script = `import { DurableObject } from 'cloudflare:workers';
    export class Counter extends DurableObject {
      add() {
        const count = (this.ctx.storage.kv.get('count') ?? 0) + 1;
        this.ctx.storage.kv.put('count', count);
        return count;
      }
    }
    export default {
      fetch: async ({ url }, env) => Response.json(await env.counters.getByName(url.split('/')[4]).add()),
    };`;
  const config = `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      sockets = [(name = "http", address = "${HOST}:${port}", http = (), service = "main")],
      services = [
        (name = "disk", disk = (path = ".", writable = true)),
        (name = "main", worker = (
          modules = [(name = "main.js", esModule = embed "main.js")],
          compatibilityDate = "2025-10-01",
          bindings = [(name = "counters", durableObjectNamespace = "Counter")],
          durableObjectNamespaces = [(className = "Counter", uniqueKey = "counters", enableSql = true, preventEviction = true)],
          durableObjectStorage = (localDisk = "disk"),
        )),
      ],
    );`;
  writeFileSync(join(folder, 'main.js'), script);
  writeFileSync(join(folder, 'config.capnp'), config);
  start((await load(peers, 'workerd')).default.default, ['serve', 'config.capnp'], { cwd: folder });
  await retry(() => post(port, '/counter/first/add'));
  return port;
}

/** Without `immediate`, rivetkit answers before it saves. A connection is its fastest way to call. */
export async function rivetkit({ folder, peers }) {
  Object.assign(process.env, {
    RIVET__TELEMETRY__ENABLED: 'false',
    RIVET_LOG_LEVEL: 'error',
    RIVETKIT_STORAGE_PATH: folder,
    HOME: folder,
  });
  process.chdir(folder);
  const [{ actor, setup }, { createClient }] = [
    await load(peers, 'rivetkit'),
    await load(peers, 'rivetkit/client'),
  ];
  const add = async (context) => {
    const count = ++context.state.count;
    await context.saveState({ immediate: true });
    return count;
  };
  const use = { counter: actor({ state: { count: 0 }, actions: { add } }) };
  const [enginePort] = await freePorts(1);
  setup({
    use,
    startEngine: true,
    startServices: false,
    engineHost: HOST,
    enginePort,
    noWelcome: true,
  }).start();
  const endpoint = `http://${HOST}:${enginePort}`;
  await retry(() => fetch(`${endpoint}/health`));
  const { counter } = createClient({ endpoint });
  await retry(() => counter.getOrCreate(['first']).add());
  const connections = {};
  let starting = Promise.resolve();
  return (key) => {
    if (key in connections) return connections[key].then(({ connection }) => connection.add());
    // Its storage refuses writes if many actors start at once.
    starting = starting.then(async () => {
      const connection = counter.getOrCreate([key]).connect();
      return { connection, count: await connection.add() };
    });
    connections[key] = starting;
    return starting.then(({ count }) => count);
  };
}

/** A virtual object. */
export async function restate({ folder, peers }) {
  process.env.RESTATE_LOGGING = 'ERROR';
  const { object, createEndpointHandler } = await load(peers, '@restatedev/restate-sdk');
  const add = async (context) => {
    const count = ((await context.get('count')) ?? 0) + 1;
    context.set('count', count);
    return count;
  };
  const services = [object({ name: 'counter', handlers: { add } })];
  const [service, ingress, admin, fabric] = await freePorts(4);
  createHttp2Server(createEndpointHandler({ services })).listen(service, HOST);
  start(process.execPath, [find(peers, '@restatedev/restate-server/lib/index.js'), '--base-dir', folder], {
    cwd: folder,
    env: {
      ...process.env,
      RESTATE_DISABLE_TELEMETRY: 'true',
      RESTATE_LOG_FILTER: 'error',
      RESTATE_LISTEN_MODE: 'tcp',
      RESTATE_BIND_ADDRESS: `${HOST}:${fabric}`,
      RESTATE_ADVERTISED_ADDRESS: `http://${HOST}:${fabric}`,
      RESTATE_INGRESS__BIND_ADDRESS: `${HOST}:${ingress}`,
      RESTATE_ADMIN__BIND_ADDRESS: `${HOST}:${admin}`,
    },
  });
  await retry(() => post(admin, '/deployments', { uri: `http://${HOST}:${service}` }));
  await retry(() => post(ingress, '/counter/first/add'));
  return ingress;
}

/** A workflow with one step, on a PostgreSQL server of its own. DBOS also keeps a record of each call. */
export async function dbos({ folder, peers, bin }) {
  const { url, pool } = await startDatabase(bin, folder);
  await pool.query('CREATE TABLE counts (key text PRIMARY KEY, count integer)');
  const text =
    'INSERT INTO counts VALUES ($1, 1) ON CONFLICT (key) DO UPDATE SET count = counts.count + 1 RETURNING count';
  const add = async (key) => (await pool.query({ name: 'add', text, values: [key] })).rows[0].count;
  return await launchDbos(peers, url, (DBOS) => (key) => DBOS.runStep(() => add(key), { name: 'add' }));
}

/** Returns the workflow that `define` makes. */
export async function launchDbos(peers, url, define) {
  const { DBOS } = await load(peers, '@dbos-inc/dbos-sdk');
  const workflow = DBOS.registerWorkflow(define(DBOS), { name: 'call' });
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: url,
    enableOTLP: false,
    tracingEnabled: false,
    logLevel: 'error',
  });
  await DBOS.launch();
  return workflow;
}
