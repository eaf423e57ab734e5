/** Matches errors and log lines by their facts, so that a test survives the rewording of a message. */
import { expect } from 'vitest';

type Fact = string | RegExp;

/** A number at either end of a fact must be whole, so that `6 MB` does not match `256 MB`. */
function patternOf(fact: Fact): string {
  if (typeof fact !== 'string') return fact.source;
  const before = /^\d/.test(fact) ? '(?<!\\d)' : '';
  const after = /\d$/.test(fact) ? '(?!\\d)' : '';
  return before + RegExp.escape(fact) + after;
}

/** Matches a text in which one line has all the facts, in any order. */
export const naming = (...facts: Fact[]): RegExp =>
  new RegExp(`^${facts.map((fact) => `(?=.*(?:${patternOf(fact)}))`).join('')}`, 'm');

/** For `toThrow()`: matches an error with this code, whose message names the facts. */
export const errorNaming = (code: string, ...facts: Fact[]) =>
  expect.objectContaining({ code, message: expect.stringMatching(naming(...facts)) });
