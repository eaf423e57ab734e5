/** A user's calls beside a bulk of jobs that compute. */
import { setTimeout as sleep } from 'node:timers/promises';
import { Counter, mailEntity, PATIENT, postgres, startHost } from './beamish.mjs';
import { check, median, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { startPostgres } from './servers.mjs';

const JOBS = 200;
const JOB_MS = 25;
const CALL_EVERY_MS = 50;

/** A call's time counts from when it was due, so a blocked event loop counts too. */
async function calls() {
  const jobs = scaled(JOBS);
  let done = 0;
  const Mail = mailEntity(() => {
    for (const endMs = performance.now() + JOB_MS; performance.now() < endMs;);
    done += 1;
  });
  const { url, pool } = await startPostgres();
  const node = await startHost([Mail, Counter], await postgres(url));
  const user = node.client(Counter('user'), PATIENT);
  await user.add();
  await pool.query(`SELECT beamish.send('mail', id::text, 'add') FROM generate_series(1, ${jobs}) AS id`);
  const times = [];
  for (let dueMs = performance.now(); done < jobs || dueMs < performance.now(); dueMs += CALL_EVERY_MS) {
    const sinceMs = dueMs;
    if (dueMs > performance.now()) await sleep(dueMs - performance.now());
    if (done > 0) times.push(user.add().then(() => performance.now() - sinceMs));
  }
  check('jobs that have run', done, jobs);
  return { ms: median(await Promise.all(times)) };
}

serve({ calls });
