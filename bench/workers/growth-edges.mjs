/** By what factor the CPU time of an operation grows at ten times the size: presence, and the dashboard. */
import { beamish, PATIENT, startHost } from './beamish.mjs';
import { callTimes, check, scaled } from './load.mjs';
import { serve } from './serve.mjs';
import { newFolder } from './servers.mjs';

const { entity, local, memory, ReplyError } = beamish;
const JOINS = 30;
const LISTINGS = 10;
const ROUNDS = 8;

/** Returns the CPU time of `act` in microseconds. */
async function usOf(count, act) {
  const before = process.cpuUsage();
  for (let at = 0; at < count; at += 1) await act();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

/** One more user, until each reader has a list with that user. The time is divided by the readers. */
async function joinUs(users) {
  const Room = entity('room', { state: {} }, (self) => {
    const people = self.presence();
    return { join: (id) => people.enter({ id, name: `user ${id}` }) };
  });
  const node = await startHost([Room], memory());
  let readers = 0;
  let told;
  const read = async (id) => {
    for await (const list of await node.client(Room('lobby'), PATIENT).join(id))
      if (list.length === readers) told();
  };
  const join = (count) =>
    new Promise((resolve) => {
      let left = readers + count;
      told = () => --left > 0 || resolve();
      for (let at = 0; at < count; at += 1) read(readers++).catch(() => {});
    });
  await join(users);
  const us = await usOf(JOINS, () => join(1));
  await node.stop();
  return us / (users + JOINS / 2);
}

/** The first page of the dashboard's failures. */
async function listingUs(keys) {
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', () => {
      throw new ReplyError('declined');
    });
    return { pay: () => pay.run() };
  });
  // `memory()` has no indexes.
  const node = await startHost([Order], local(newFolder()), { admin: { port: 0 }, log: 'silent' });
  let ids = 0;
  await callTimes(keys, () => Promise.allSettled([node.client(Order(`${ids++}`), PATIENT).pay()]));
  const url = new URL(`api/failures${new URL(node.adminUrl).search}`, node.adminUrl);
  const list = async () => check('the failed runs', (await (await fetch(url)).json()).total, keys);
  // The first rounds still pay for the runs, as in garbage collection.
  let us = Infinity;
  for (let round = 0; round < ROUNDS; round += 1) us = Math.min(us, await usOf(LISTINGS, list));
  await node.stop();
  return us;
}

/** The first run warms up the compiler. */
async function growthOf(measure, size) {
  await measure(scaled(size));
  const [small, large] = [await measure(scaled(size)), await measure(10 * scaled(size))];
  return { factor: large / small, smallUs: small, largeUs: large };
}

serve({ presence: () => growthOf(joinUs, 100), failures: () => growthOf(listingUs, 400) });
