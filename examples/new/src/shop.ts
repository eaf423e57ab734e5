/** The second program. The counters run here. Their state is stored, so it survives a restart. */
import { startNode } from 'beamish';
import { discovery, storage } from './cluster.ts';
import { Counter } from './counter.ts';

const node = await startNode({ discovery, storage, entities: [Counter], stopOnSignals: true });
console.log(`shop is process ${process.pid}`);
console.log(`Its states are in ${storage.place}`);
console.log(`Call it from a second terminal, too: npx beamish call ${node.name} counter/sales add 100`);

// If main.ts ends, this program ends too.
process.once('disconnect', () => node.stop());
