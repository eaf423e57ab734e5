/**
 * A host for `first-write.system.spec.ts`, as an OS process of its own. Its arguments are the file of a
 * release, the URL of the database, the schema and its time limit. It adds a job for each point of a first
 * write. Each stops at its point until a line comes on the standard input.
 */
import { once } from 'node:events';
import type { AppendingStorage } from '../../../../../src/durable/storage/contract/appending.ts';
import { jobIn, POINTS, type Release } from './first-write-job.ts';

const [file, url, schema, timeout] = process.argv.slice(2);
const release: Release = await import(file!);
const goOn = once(process.stdin, 'data');
const passed = new Set<string>();

async function reach(key: string, point: string): Promise<void> {
  if (key !== `job/${point}` || passed.has(point)) return;
  passed.add(point);
  console.log(`at ${point}`);
  await goOn;
}

const storage: AppendingStorage = release.postgres(url, { schema: schema!, timeout: Number(timeout) });
const { open, save } = storage;
storage.open = async (...args) => {
  await reach(args[0], 'before the open');
  const opened = await open(...args);
  await reach(args[0], 'after the open');
  return opened;
};
storage.save = async (...args) => {
  await reach(args[0], 'before the write');
  await save(...args);
  await reach(args[0], 'after the write');
};

const Job = jobIn(release, (id) => console.log(`step ${id}`));
const node = await release.startNode({ entities: [Job], storage, epmd: { mode: 'off' } });
for (const point of POINTS) {
  const added = node.client(Job(point), { idempotencyKey: 'add', timeout: 120_000 }).add();
  const ended = added.then(
    () => console.log(`added ${point}`),
    () => console.log(`failed ${point}`),
  );
  // One at a time, so that no other key shares the transaction that waits.
  while (point !== 'in the write' && !passed.has(point))
    await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 10))]);
}
