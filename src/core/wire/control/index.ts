/**
 * The messages of a connection after its handshake. Read `decode.ts` first, which describes the frames;
 * `encode.ts` writes them. `operations.ts` lists the operations, and `sink.ts` is what the decoder calls.
 * Long messages arrive in fragments: `assembly.ts`.
 */
export {};
