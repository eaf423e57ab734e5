import { createInterface } from 'node:readline';
import { Readable, Transform, Writable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';
import { codeOf, collect, sleep } from '../tools.mjs';

export const programs = {
  async 'a pipeline waits for a slow writer'() {
    const seen = [];
    const upper = new Transform({ transform: (chunk, _, done) => done(null, `${chunk}`.toUpperCase()) });
    const write = (chunk, _, done) => setTimeout(() => done(void seen.push(`${chunk}`)), 1);
    await pipeline(Readable.from(['a', 'b', 'c']), upper, new Writable({ highWaterMark: 1, write }));
    return seen;
  },
  'a stream emits its events in order': () =>
    collect(4, (see) => {
      const stream = Readable.from(['a']);
      for (const event of ['resume', 'data', 'end', 'close']) stream.on(event, () => see(event));
    }),
  'a signal aborts a pipeline': async () =>
    (
      await Promise.all([
        codeOf(() =>
          pipeline(new Readable({ read() {} }), new Writable(), { signal: AbortSignal.timeout(1) }),
        ),
        sleep(5),
      ])
    )[0],
  async 'readline splits lines'() {
    const lines = [];
    for await (const line of createInterface({
      input: Readable.from(['a\r', '\nb\nc']),
      crlfDelay: Infinity,
    }))
      lines.push(line);
    return lines;
  },
  'web streams become streams of Node.js': () =>
    text(Readable.fromWeb(new Response('tea').body.pipeThrough(new TextDecoderStream()))),
  async 'a blob is read in each way'() {
    const blob = new Blob(['green ', new Blob(['tea'])]);
    return [
      await blob.text(),
      (await blob.slice(1).arrayBuffer()).byteLength,
      `${await buffer(blob.stream())}`,
      await new Response(blob).text(),
    ];
  },
};
