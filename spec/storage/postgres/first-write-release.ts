/** This release, in the shape of an `EarlierRelease`. */
export { entity, startNode } from '../../../src/index.ts';
export { postgres } from '../../../src/storage/postgres/index.ts';
