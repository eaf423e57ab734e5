import { describe, expect, it } from 'vitest';
import { explore } from '../../src/testing/index.ts';
import { PLANTED_APPS } from './explore/planted-apps.ts';
import { PLANTED_REQUESTS } from './explore/planted-requests.ts';
import { failureOf } from './explore/support.ts';

describe.each(Object.entries(PLANTED_APPS))('with default settings, and %s', (_, [app, message]) => {
  it('explore finds the bug', async () => {
    expect((await failureOf(explore(() => app(false), { processes: 1 }))).message).toContain(message);
  });

  it('the correct twin passes', async () => {
    expect((await explore(() => app(true), { processes: 1 })).runs).toBeGreaterThan(10);
  });
});

describe.each(Object.entries(PLANTED_REQUESTS))(
  'with default settings, and %s',
  (_, [app, message, fault]) => {
    it('explore finds the bug with a request or a send, after all crashes and answers have passed', async () => {
      const error = await failureOf(explore(() => app(false), { processes: 1 }));
      expect(error.message).toContain(message);
      expect(error.crashPoint).toMatch(fault);
    });

    it('the correct twin passes the faults of its requests and sends', async () => {
      const { requests, sends } = await explore(() => app(true), { processes: 1 });
      expect([...requests, ...sends]).not.toEqual([]);
    });
  },
);
