/** The program of the thread of SQLite. `thread.ts` says how it is loaded. */
import { parentPort } from 'node:worker_threads';
import { type Batch, Service } from './service.ts';

const service = new Service((reply) => parentPort!.postMessage(reply));
parentPort!.on('message', (batch: Batch) => service.receive(batch));
