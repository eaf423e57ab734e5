// Two Beamish nodes on this JavaScript runtime and an Erlang node call each other. The exit code is 0 only if all calls succeed.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { connect, createServer } from 'node:net';
import { actor, at, atom, local, startNode, tuple } from 'beamish';

assert.equal(createRequire(import.meta.url)('beamish').startNode, startNode);

const Counter = actor('counter', () => {
  let n = 0;
  return { add: (by) => (n += by) };
});

const cookie = 'runtimes';
const port = await freePort();
const options = { cookie, epmd: { port }, listen: { host: '127.0.0.1' } };
const a = await startNode({ ...options, name: 'a@127.0.0.1' });
const b = await startNode({ ...options, name: 'b@127.0.0.1' });
b.spawn(Counter, [], { name: 'counter' });
assert.equal(await a.call(at(b.name, 'counter'), 'add', 40), 40);
const bytes = new Uint8Array(300_000).fill(200);
a.spawn(
  actor('echo', () => ({ say: (value) => value })),
  [],
  { name: 'echo' },
);
assert.deepEqual(await b.call(at(a.name, 'echo'), 'say', bytes), bytes);

// Through a forwarder, nodes encrypt if their runtime can, and connect in any case.
const forwarder = createServer((near) => {
  const far = connect(b.port, '127.0.0.1');
  for (const side of [near, far]) side.on('error', () => {});
  near.pipe(far).pipe(near);
});
await once(forwarder.listen(0, '127.0.0.1'), 'listening');
const e = await startNode({ ...options, name: 'e@127.0.0.1', hidden: true });
await e.connect(b.name, { port: forwarder.address().port });
assert.equal(e.inspect().connections[0].encrypted, !process.versions.bun && !process.versions.deno);
await e.stop();
forwarder.close();

const beamIsUp = new Promise((resolve) =>
  a.on('nodeup', (name) => name.startsWith('beam@') && resolve(name)),
);
const flags = ['-noshell', '-start_epmd', 'false', '-kernel', 'inet_dist_use_interface', '{127,0,0,1}'];
const identity = [
  '-name',
  'beam@127.0.0.1',
  '-setcookie',
  cookie,
  '-eval',
  `pong = net_adm:ping('a@127.0.0.1').`,
];
const env = { ...process.env, ERL_EPMD_PORT: String(port) };
const beam = spawn('erl', [...flags, ...identity], { stdio: 'inherit', env });
const ended = once(beam, 'exit');
const beamName = await Promise.race([beamIsUp, ended.then(() => assert.fail('the BEAM node has ended'))]);
assert.equal(await a.rpc(beamName, 'lists', 'sum', [[1, 2, 3]]), 6);
const call = [tuple(atom('counter'), atom(b.name)), tuple(atom('add'), 2)];
assert.equal(await a.rpc(beamName, 'gen_server', 'call', call), 42);
await a.rpc(beamName, 'init', 'stop', []);
await ended;

const tls = { cert: 'node.pem', key: readFileSync('node.pem'), ca: readFileSync('ca.pem') };
const c = await startNode({ ...options, name: 'c@127.0.0.1', tls });
const d = await startNode({ ...options, name: 'd@127.0.0.1', tls });
await c.connect(d.name);
await Promise.all([c.stop(), d.stop()]);
await Promise.all([a.stop(), b.stop()]);

const storage = local('data');
await storage.save('n/1', bytes, (await storage.open('n/1')).token, { shard: 1 });
assert.deepEqual((await storage.open('n/1')).state, bytes);
// The storage stays open, and the thread of SQLite lets the program end.
if (statSync('data/keys').isFile()) assert.equal(globalThis[Symbol.for('beamish.sqlite threads')].size, 1);

async function freePort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port: free } = server.address();
  server.close();
  await once(server, 'close');
  return free;
}
