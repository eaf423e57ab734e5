import { channel } from 'node:diagnostics_channel';
import { expect, it } from 'vitest';
import { followRequests } from '../../../src/testing/simulation/functions/net/requests.ts';
import { collect } from '../../support/collected.ts';

const turn = () => new Promise((resolve) => setImmediate(resolve));

it('a simulation hears the requests of a fetch that was loaded right after a garbage collection', async () => {
  for (const end of followRequests()) end();
  await turn();
  collect();
  const ends = followRequests();
  const ofFetch = channel('undici:request:create');
  for (let i = 0; i < 3; i++) await turn();
  expect(channel('undici:request:create') === ofFetch).toBe(true);
  for (const end of ends) end();
});
