/** `npm run test:chaos`. The two plans for the cluster are in `rounds.ts`, and the plan for saved states is in `data/main.ts`. */
import { parseArgs } from 'node:util';

const { values } = parseArgs({ options: { plan: { type: 'string' } }, strict: false });
await import(values.plan === 'data' ? './data/main.ts' : './rounds.ts');
