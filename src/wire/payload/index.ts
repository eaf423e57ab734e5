/**
 * The values in messages. Read `payload.ts` first, which explains the two formats. `msgpack.ts` is the format
 * between Beamish nodes, with `writer.ts` and `reader.ts` for its values and `extensions.ts` for the types
 * that MessagePack lacks.
 */
export {};
