/** `node bugs/explore.js SERVICE` runs `explore` with its default settings. */
import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { explore } from 'beamish/testing';

const service = process.argv[2];
const NAMES = ['ada', 'bob', 'eve'];

const notes = {
  programs: { notes: ['bugs/notes.js', { args: [`./${service}.js`] }] },
  async client() {
    const confirmed = [];
    for (const body of NAMES) {
      const signal = AbortSignal.timeout(10_000);
      const answer = await fetch('http://notes.sim/', { method: 'POST', body, signal }).catch(() => {});
      if (answer?.ok) confirmed.push(body);
      await sleep(100);
    }
    return confirmed;
  },
  async check(confirmed) {
    const saved = await (await fetch('http://notes.sim/')).json();
    for (const note of confirmed) assert.ok(saved.includes(note), `the confirmed note ${note} is lost`);
  },
};

/** Sends one short message at a time, so that only the network can move the borders of the chunks. */
async function echo() {
  const socket = connect({ host: 'echo.sim', port: 80, signal: AbortSignal.timeout(10_000) });
  const answers = createInterface(socket)[Symbol.asyncIterator]();
  const heard = [];
  for (const name of NAMES) {
    socket.write(`${JSON.stringify({ name })}\n`);
    heard.push((await answers.next()).value);
  }
  socket.end();
  return heard;
}

const messages = {
  programs: { echo: `bugs/${service}.js` },
  client: () => echo().catch(() => {}),
  check: async () => assert.deepEqual(await echo(), NAMES),
};

await explore(['chunks', 'lines'].includes(service) ? messages : notes);
