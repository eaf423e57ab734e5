/** Matches errors and log lines by their facts, so that a test survives the rewording of a message. */
import { expect } from 'vitest';

type Fact = string | RegExp;

const patternOf = (fact: Fact): string => (typeof fact === 'string' ? RegExp.escape(fact) : fact.source);

/** Matches a text in which one line has all the facts, in any order. */
export const naming = (...facts: Fact[]): RegExp =>
  new RegExp(`^${facts.map((fact) => `(?=.*(?:${patternOf(fact)}))`).join('')}`, 'm');

/** For `toThrow()`: matches an error with this code, whose message names the facts. */
export const errorNaming = (code: string, ...facts: Fact[]) =>
  expect.objectContaining({ code, message: expect.stringMatching(naming(...facts)) });
