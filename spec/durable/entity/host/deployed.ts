/** A host of the steady jobs, as an OS process of its own. It prints each step that it begins, and its warnings. */

import { postgres } from '../../../../src/durable/storage/backends/postgres/index.ts';
import * as beamish from '../../../../src/index.ts';
import { steadyJobs } from '../../../properties/workloads/steady-jobs.ts';

const { folder, url, schema, peers, ...options } = JSON.parse(process.argv[2]!);
const { entities } = steadyJobs(beamish, (step) => console.log(`step ${step}`));
const storage =
  folder === undefined ? postgres(url, { schema, lease: 10_000, timeout: 30_000 }) : beamish.local(folder);
const write = ({ level, area, code }) =>
  level !== 'info' && area === 'process' && console.log(`warning ${code}`);
await beamish.startNode({
  entities,
  storage,
  discovery: beamish.hosts(peers),
  stopOnSignals: { drain: 40_000 },
  env: { log: { write } },
  ...options,
});
console.log('started');
