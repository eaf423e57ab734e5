/** Transfers between random accounts. Each deposit goes through the outbox of the sender. */
import { beamish, PATIENT, postgres, startHost } from './beamish.mjs';
import { callFor, measure } from './load.mjs';
import { serve } from './serve.mjs';
import { newFolder, startPostgres } from './servers.mjs';

const ACCOUNTS = 1_000;
/** Each lasts longer than a receipt is held, so that the measurement includes the releases. */
const WARM_UP_MS = 3_000;
const MEASURE_MS = 4_000;

const anyKey = () => String(Math.floor(Math.random() * ACCOUNTS));

serve({
  async transfers({ kind }) {
    let underWay = 0;
    let onArrived;
    const Account = beamish.entity('account', { state: { balance: 100 } }, (self) => ({
      transfer(to) {
        self.state.balance -= 1;
        self.outbox(Account(to)).deposit(1);
        underWay += 1;
      },
      deposit(amount) {
        self.state.balance += amount;
        if (--underWay === 0) onArrived?.();
      },
    }));
    const storage =
      kind === 'local' ? beamish.local(newFolder()) : await postgres((await startPostgres()).url);
    const node = await startHost([Account], storage);
    const transferFor = async (ms) => {
      const count = await callFor(ms, () => node.client(Account(anyKey()), PATIENT).transfer(anyKey()));
      if (underWay > 0) await new Promise((resolve) => (onArrived = resolve));
      return count;
    };
    await transferFor(WARM_UP_MS);
    return await measure(() => transferFor(MEASURE_MS));
  },
});
