/** Runs the manual's fragments about sagas. */
import { expect, it } from 'vitest';
import { ReplyError } from '../../src/index.ts';
import { bodyWith } from './pages.ts';
import { startBody } from './simulation.ts';

/** Runs a body, lets late retries happen, and returns the task's status. */
async function statusAfter(body) {
  const job = await startBody({}, body);
  await job.cluster.advance(900_000);
  return (await job.read()).status;
}

const bookFlight = () => {
  throw new ReplyError('the flight is sold out', { code: 'SOLD_OUT' });
};

it('the compensation releases a room whose booking has never answered', async () => {
  const rooms = new Set();
  const released: boolean[] = [];
  const hotel = {
    book(id) {
      rooms.add(id);
      throw new Error('the answer was lost');
    },
    releaseIfBooked: (id) => void released.push(rooms.delete(id)),
  };

  const status = await statusAfter(bodyWith('hotel.releaseIfBooked(', { hotel, tripId: 'rome', bookFlight }));

  expect([status, released, rooms.size]).toEqual(['failed', [true], 0]);
});

it('no retry in a scope books the room after its release', async () => {
  const events: string[] = [];
  const bookRoom = ({ attempt }) => {
    events.push(`attempt ${attempt}`);
    if (attempt === 1) throw new Error('the hotel is down');
  };
  const releaseRoom = () => void events.push('released');

  const status = await statusAfter(bodyWith("scope('book'", { bookRoom, bookFlight, releaseRoom }));

  expect([status, events]).toEqual(['failed', ['attempt 1', 'released']]);
});

it.each([
  { error: new ReplyError('no'), status: 'done', isCaught: true },
  { error: new Error('no'), status: 'stuck', isCaught: false },
])('a scope that throws $error.name leaves its run $status', async ({ error, ...expected }) => {
  let isCaught = false;

  const status = await statusAfter(async ({ scope }) => {
    try {
      await scope('book', () => Promise.reject(error));
    } catch {
      isCaught = true;
    }
  });

  expect({ status, isCaught }).toEqual(expected);
});
