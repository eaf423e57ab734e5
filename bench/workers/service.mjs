import { runService } from '../service/scenario.mjs';
import { serve } from './serve.mjs';

const WARM_UP_RUNS = 10;

serve({
  /** Returns the seconds of processor time. */
  async runs({ count }) {
    for (let seed = 1; seed <= WARM_UP_RUNS; seed++) await runService(count + seed);
    const before = process.cpuUsage();
    let orders = 0;
    for (let seed = 1; seed <= count; seed++) orders += (await runService(seed)).orders;
    const { user, system } = process.cpuUsage(before);
    if (!(orders > count)) throw new Error(`only ${orders} orders have arrived in ${count} runs`);
    return (user + system) / 1e6;
  },
});
