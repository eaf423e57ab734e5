/** A host on a folder, as an OS process of its own. Each line on stdin is a request, and gets a line on stdout. */
import { cp } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { entity, files, local, startNode } from '../../../../../src/index.ts';

const { backend = 'local', at, ...options } = JSON.parse(process.argv[2]!);
const Till = entity('till', { state: { sum: 0 } }, (self) => ({
  add: () => ++self.state.sum,
  read: () => self.state.sum,
}));
const write = ({ level, message }) => console.log(`${level} ${message}`);
const storage = { files, local }[backend](at);
const node = await startNode({ entities: [Till], storage, env: { log: { write } }, ...options });
console.log('started');
for await (const line of createInterface({ input: process.stdin })) {
  const [method, timeout] = line.split(' ');
  const work =
    method === 'copy'
      ? cp(at, `${at}-copy`, { recursive: true })
      : node.client(Till('a'), { timeout: Number(timeout) })[method]();
  console.log(`answer ${await work.catch(({ message }) => message)}`);
}
process.exit();
