/**
 * `npm run test:chaos`. The two plans for the cluster are in `rounds.ts`, the plan for saved states is in
 * `data/main.ts`, and the plan for PostgreSQL as the arbiter is in `postgres/main.ts`.
 */
import { parseArgs } from 'node:util';

const { plan } = parseArgs({ options: { plan: { type: 'string' } }, strict: false }).values;
await import(plan === 'data' || plan === 'postgres' ? `./${plan}/main.ts` : './rounds.ts');
