// Two nodes, one after the other, count in the database of the argument. The second gets a pool of the program.
const assert = require('node:assert/strict');
const { entity, startNode } = require('beamish');
const { postgres } = require('beamish/postgres');
const { Pool } = require('pg');

const Counter = entity('counter', { state: { count: 0 } }, (self) => ({ add: () => ++self.state.count }));

async function add(storage) {
  const node = await startNode({
    name: 'user@127.0.0.1',
    cookie: 'user',
    epmd: { mode: 'off' },
    entities: [Counter],
    storage,
    discovery: storage.discovery(),
  });
  return await node.call(Counter(String(process.pid)), 'add').finally(() => node.stop());
}

async function main(url) {
  assert.equal((await import('beamish/postgres')).postgres, postgres);
  const pool = new Pool({ connectionString: url });
  console.log(await add(postgres(url)), await add(postgres(pool)));
  await pool.end();
}
void main(process.argv[2]);
