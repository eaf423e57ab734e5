/**
 * The datagrams with which nodes find each other. Read `wire.ts` first. A datagram has one of three formats:
 * `datagram.ts` plain, as libcluster sends it, `encrypted.ts` as libcluster encrypts it, and `sealed.ts` for
 * Beamish nodes only.
 */
export {};
