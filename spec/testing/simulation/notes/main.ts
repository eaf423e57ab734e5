/** An ordinary service that keeps notes in files of its own folder. */
import { createReadStream, createWriteStream, readFileSync } from 'node:fs';
import { mkdir, open, readdir } from 'node:fs/promises';
import { createServer } from 'node:http';

await mkdir('notes', { recursive: true });
const log = createWriteStream('log.txt', { flags: 'a' });
console.log(`notes are in ${process.cwd()}`);

createServer(async (request, response) => {
  log.write(`${request.url}\n`);
  const file = await open('notes/all.txt', 'a+');
  await file.appendFile(`${request.url}\n`);
  await file.close();
  const lines: string[] = [];
  for await (const line of (await open('notes/all.txt')).readLines()) lines.push(line);
  let streamed = '';
  for await (const chunk of createReadStream('notes/all.txt', 'utf8')) streamed += chunk;
  const isSame = streamed === readFileSync('notes/all.txt', 'utf8');
  response.end(JSON.stringify({ lines, isSame, folder: process.cwd(), files: await readdir('.') }));
}).listen(80);
