import { open, readFile } from 'node:fs/promises';

const file = await open('notes', 'a');

export const add = (note) => file.write(`\n${note}\n`);
export const all = async () => (await readFile('notes', 'utf8')).split('\n');
