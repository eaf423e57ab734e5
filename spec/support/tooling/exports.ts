/** With `declaration: true`, TypeScript must write out what each function and member of Beamish gives. */
import type * as beamish from 'beamish';
import type * as browser from 'beamish/browser';
import type * as postgres from 'beamish/postgres';
import type * as testing from 'beamish/testing';
import type * as web from 'beamish/web';

declare function resultsOf<T>(): {
  [K in keyof T & string]: T[K] extends (...args: never) => infer Result ? Awaited<Result> : T[K];
};

export const results = {
  beamish: { ...resultsOf<typeof beamish>() },
  browser: { ...resultsOf<typeof browser>() },
  postgres: { ...resultsOf<typeof postgres>() },
  testing: { ...resultsOf<typeof testing>() },
  web: { ...resultsOf<typeof web>() },
  node: { ...resultsOf<beamish.Node>() },
  self: { ...resultsOf<beamish.StateSelf<{ count: number }>>() },
  feed: { ...resultsOf<beamish.Feed<string>>() },
  table: { ...resultsOf<beamish.Table<string>>() },
  states: { ...resultsOf<beamish.States>() },
  cluster: { ...resultsOf<testing.SimCluster>() },
  network: { ...resultsOf<testing.SimNetwork>() },
};
export const key = results.beamish.limiter('all');
export const task = { ...results.self.task };
