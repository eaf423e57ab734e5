/** By what factor the CPU time of an operation grows at ten times the size: presence, and the dashboard. */
import { setTimeout as sleep } from 'node:timers/promises';
import { beamish, PATIENT, startHost } from './beamish.mjs';
import { callTimes, check, scaled } from './load.mjs';
import { serve } from './serve.mjs';

const { entity, memory, ReplyError } = beamish;
const JOINS = 30;
const LISTINGS = 5;

/** Returns the CPU time of `act` in microseconds. `after` waits for the work that it has left. */
async function usOf(count, act, after) {
  const before = process.cpuUsage();
  for (let at = 0; at < count; at += 1) await act();
  await after?.();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / count;
}

/** One more user, until each reader has a list with that user. */
async function joinUs(users) {
  const Room = entity('room', { state: {} }, (self) => {
    const people = self.presence();
    return { join: (id) => people.enter({ id, name: `user ${id}` }) };
  });
  const node = await startHost([Room], memory());
  const lengths = [];
  const join = async () => {
    const id = lengths.push(0) - 1;
    const lists = await node.client(Room('lobby'), PATIENT).join(id);
    lengths[id] = (await lists.next()).value.length;
    const follow = async () => {
      for await (const list of lists) lengths[id] = list.length;
    };
    follow().catch(() => {});
  };
  const settled = async () => {
    while (lengths.some((length) => length < lengths.length)) await sleep(5);
  };
  await Promise.all(Array.from({ length: users }, join));
  await settled();
  const us = await usOf(JOINS, join, settled);
  await node.stop();
  return us;
}

/** The first page of the dashboard's failures. */
async function listingUs(keys) {
  const Order = entity('order', { state: {} }, (self) => {
    const pay = self.task('pay', () => {
      throw new ReplyError('declined');
    });
    return { pay: () => pay.run() };
  });
  const node = await startHost([Order], memory(), { admin: { port: 0 }, log: 'silent' });
  let ids = 0;
  await callTimes(keys, () => Promise.allSettled([node.client(Order(`${ids++}`), PATIENT).pay()]));
  const url = new URL(`api/failures${new URL(node.adminUrl).search}`, node.adminUrl);
  const list = async () => check('the failed runs', (await (await fetch(url)).json()).total, keys);
  await list();
  const us = await usOf(LISTINGS, list);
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
