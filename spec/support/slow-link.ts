import type { SimCluster } from '../../src/testing/index.ts';

const ROW = 'x'.repeat(1_000);
const ROWS_PER_SECOND = 20;

/**
 * Slows a link down, and sends small messages that fill it for some seconds, in one burst each second. Returns
 * a function that tells whether all have arrived.
 */
export async function sendImport(cluster: SimCluster, from: string, to: string, seconds: number, bursts = 1) {
  cluster.link(from, to, { bandwidthBytesPerSec: ROWS_PER_SECOND * ROW.length });
  let missing = seconds * ROWS_PER_SECOND;
  const rows = missing / bursts;
  const sink = cluster.node(to).spawn(async (self) => {
    for (; missing > 0; missing -= 1) await self.receive();
  });
  for (let burst = 0; burst < bursts; burst += 1) {
    for (let row = 0; row < rows; row += 1) cluster.node(from).send(sink, ROW);
    await cluster.advance(1_000);
  }
  return () => missing === 0;
}
