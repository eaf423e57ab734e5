import { open, readFile } from 'node:fs/promises';

const file = await open('notes', 'a');
// The name of a new file is durable only after a sync of its folder.
const folder = await open('.');
await folder.sync();
await folder.close();

export async function add(note) {
  // The first newline ends a note that a crash has torn.
  await file.write(`\n${note}\n`);
  await file.sync();
}
export const all = async () => (await readFile('notes', 'utf8')).split('\n');
