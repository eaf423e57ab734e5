/**
 * `npm run test:chaos`. The plans for the cluster are in `rounds.ts`, the plan for saved states is in
 * `data/main.ts`, and the plan for PostgreSQL as the arbiter is in `postgres/main.ts`. `local/main.ts`
 * has three processes on one folder.
 */
import { parseArgs } from 'node:util';

const { plan } = parseArgs({ options: { plan: { type: 'string' } }, strict: false }).values;
await import(['data', 'postgres', 'local'].includes(`${plan}`) ? `./${plan}/main.ts` : './rounds.ts');
