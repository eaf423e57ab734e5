/**
 * The values in messages. Read `payload.ts` first, which explains the two formats. `msgpack.ts` is the format
 * between Beamish nodes. `writer.ts` and `reader.ts` walk through its values, and `extension-types.ts` lists
 * the types that MessagePack lacks. `rows.ts` is their fast path for long lists of objects.
 */
export {};
