import { describe, expect, it } from 'vitest';
import { CannotConnectError, errorLine } from '../../../src/tools/cli/errors.ts';

describe('errorLine', () => {
  it('returns one line for anything that was thrown', () => {
    expect(errorLine(new Error('first\n  second\r\nthird'))).toBe('beamish: first second third');
    expect(errorLine('a word')).toBe('beamish: a word');
    expect(errorLine(undefined)).toBe('beamish: unknown error');
    expect(errorLine(new TypeError(''))).toBe('beamish: TypeError');
  });

  it('adds the causes, unless the message already contains them', () => {
    const cause = new Error('ECONNREFUSED');
    expect(errorLine(new Error('no connection', { cause }))).toBe('beamish: no connection: ECONNREFUSED');
    expect(errorLine(new Error('no connection: ECONNREFUSED', { cause }))).toBe(
      'beamish: no connection: ECONNREFUSED',
    );
  });

  it('ends when an error is its own cause', () => {
    const error = new Error('round');
    error.cause = error;
    expect(errorLine(error)).toBe('beamish: round');
  });

  it('recommends beamish doctor when a node cannot be reached', () => {
    expect(errorLine(new CannotConnectError('a@b', new Error('ECONNREFUSED')))).toBe(
      'beamish: cannot connect to a@b: ECONNREFUSED. To find the reason, run: beamish doctor a@b',
    );
  });
});
