/** The second program. The counters run here. Their state is in the folder `data`, so it survives a restart. */
import { epmd, files, startNode } from 'beamish';
import { Counter } from './counter.ts';

const node = await startNode({
  discovery: epmd(),
  entities: [Counter],
  storage: files('data'),
  stopOnSignals: true,
});
console.log(`shop is process ${process.pid}`);
console.log(`Call it from a second terminal, too: npx beamish call ${node.name} counter/sales add 100`);

// If main.ts ends, this program ends too.
process.once('disconnect', () => node.stop());
