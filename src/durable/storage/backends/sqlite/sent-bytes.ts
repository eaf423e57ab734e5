/**
 * Bytes on their way to the thread. A small `Buffer` is a part of a pool of up to 64 KB, and a structured
 * clone would copy the whole pool. So such bytes travel as Latin-1 text.
 */
export type SentBytes = string | Uint8Array;

export const sendable = (bytes: Buffer): SentBytes =>
  bytes.length < bytes.buffer.byteLength ? bytes.toString('latin1') : bytes;

export const received = (bytes: SentBytes): Uint8Array =>
  typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes;
