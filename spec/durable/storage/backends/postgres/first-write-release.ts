/** This release, in the shape of an `EarlierRelease`. */

export { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
export { entity, startNode } from '../../../../../src/index.ts';
