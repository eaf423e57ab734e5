/**
 * Generators of random values for tests with the package fast-check: terms, gossip, plans of faults, commands
 * for a cluster. `library.ts` loads fast-check when a generator is used, so the rest of `beamish/testing`
 * works without it.
 */
export {};
