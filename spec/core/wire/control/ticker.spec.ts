import { describe, expect, it } from 'vitest';
import { Ticker } from '../../../../src/core/wire/control/ticker.ts';

/**
 * A tick is an empty frame, which shows that a node is alive. A `Ticker` decides when to send one, and when a silent peer counts as lost.
 */
describe('Ticker', () => {
  const ticker = (hidden = false): Ticker => new Ticker({ netTickTimeMs: 60_000, hidden });

  it('checks a connection four times per netTickTime', () => {
    expect(ticker().intervalMs).toBe(15_000);
  });

  it('asks for a tick if nothing was written since the last check', () => {
    const t = ticker();
    expect(t.check(1, 5, 0)).toBe('nothing');
    expect(t.check(2, 5, 0)).toBe('tick');
    expect(t.check(3, 5, 0)).toBe('tick');
    expect(t.check(4, 6, 0)).toBe('nothing');
  });

  it('asks for no tick while bytes are unsent', () => {
    const t = ticker();
    t.check(1, 5, 0);
    expect(t.check(2, 5, 100)).toBe('nothing');
  });

  it('asks for a tick if a hidden peer is silent, even if other data was written', () => {
    const t = ticker(true);
    expect(t.check(1, 1, 0)).toBe('nothing');
    expect(t.check(1, 2, 0)).toBe('tick');
    expect(t.check(2, 3, 0)).toBe('nothing');
  });

  it('reports a timeout at the fourth check without new bytes', () => {
    for (let checksWithBytes = 1; checksWithBytes <= 9; checksWithBytes++) {
      const t = ticker();
      let read = 0;
      for (let i = 0; i < checksWithBytes; i++) expect(t.check(++read, i, 0)).not.toBe('net_tick_timeout');
      for (let i = 0; i < 3; i++) expect(t.check(read, i, 0)).not.toBe('net_tick_timeout');
      expect(t.check(read, 0, 0)).toBe('net_tick_timeout');
    }
  });

  it('reports a timeout if the peer sends nothing after the handshake', () => {
    const t = ticker();
    const decisions = [1, 2, 3, 4, 5].map(() => t.check(0, 0, 0));
    expect(decisions).toEqual(['tick', 'tick', 'tick', 'tick', 'net_tick_timeout']);
  });

  it('treats a peer as alive while a long frame arrives slowly', () => {
    const t = ticker();
    for (let bytes = 1; bytes < 40; bytes++) expect(t.check(bytes, bytes, 0)).toBe('nothing');
  });
});
