import { describe, expect, it } from 'vitest';
import { explore } from '../../src/testing/index.ts';
import { PLANTED_APPS } from './explore/planted-apps.ts';
import { failureOf } from './explore/support.ts';

describe.each(Object.entries(PLANTED_APPS))('with default settings, and %s', (_, [app, message]) => {
  it('explore finds the bug', async () => {
    expect((await failureOf(explore(() => app(false), { processes: 1 }))).message).toContain(message);
  });

  it('the correct twin passes', async () => {
    expect((await explore(() => app(true), { processes: 1 })).runs).toBeGreaterThan(10);
  });
});
