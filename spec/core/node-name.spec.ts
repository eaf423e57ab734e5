import { describe, expect, it } from 'vitest';
import { isHost, isNodeName } from '../../src/core/node-name.ts';

describe('a node name', () => {
  it('has exactly one @ with text on both sides, and at most 255 characters', () => {
    for (const name of ['a@b', 'alpha@127.0.0.1', 'ö@ü']) expect(isNodeName(name), name).toBe(true);
    for (const name of ['', '@', 'a', 'a@', '@b', 'a@b@c', 'a\n@b'])
      expect(isNodeName(name), name).toBe(false);
    expect(isNodeName(`${'x'.repeat(253)}@h`)).toBe(true);
    expect(isNodeName(`${'x'.repeat(254)}@h`)).toBe(false);
    expect(isHost('h')).toBe(true);
    expect(isHost('a@h')).toBe(false);
  });
});
