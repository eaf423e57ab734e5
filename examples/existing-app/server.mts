/** Serves the shop's routes on the port in its argument. All servers on one database form a cluster. */
import { serve } from '@hono/node-server';
import { startNode } from 'beamish';
import { routes } from './routes.mts';
import { db, Order } from './shop.mts';

const { TOKEN } = process.env;
if (!TOKEN) throw new Error('Set TOKEN to the bearer token that callers must send.');

const node = await startNode({
  entities: [Order],
  storage: db,
  discovery: db.discovery(),
  stopOnSignals: { drain: 10_000 },
});
const port = Number(process.argv[2]);
serve({ fetch: routes(node, TOKEN).fetch, port, hostname: '127.0.0.1' }, () =>
  console.log(`Listening on ${port}`),
);
