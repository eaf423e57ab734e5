import { actor, atom, type Pid, topic } from '../../../src/index.ts';

export default actor('streams', (self) => ({
  async *count(to: number) {
    for (let n = 1; n <= to; n++) yield `${n} for ${self.context.user}`;
  },
  async read(from: Pid) {
    const items: unknown[] = [];
    for await (const item of self.client(from).count(3)) items.push(item);
    return items;
  },
  castByAtom: (to: Pid, name: string) => self.cast(to, atom(name) as never),
  listen: () => self.subscribe(topic('news')),
  /** Blocks its thread until the gate opens, and reads up to the value `'last'`. */
  async blocked(gate: Int32Array) {
    const values = self.subscribe(topic('news'));
    Atomics.wait(gate, 0, 0);
    let count = 0;
    for await (const value of values)
      if (value === 'last') break;
      else count += 1;
    return [count, values.missed];
  },
  shout: (text: string) => self.publish(topic('news'), text),
}));
