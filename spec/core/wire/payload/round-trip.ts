import { ByteWriter } from '../../../../src/core/term/bytes/writer.ts';
import { MSGPACK_MAGIC } from '../../../../src/core/wire/payload/heads.ts';
import { MsgpackPayload } from '../../../../src/core/wire/payload/msgpack.ts';

export const codec = new MsgpackPayload();

export function written(value: unknown): Buffer {
  const writer = new ByteWriter(16);
  codec.write(writer, value);
  return Buffer.from(writer.toBytes());
}

/** Decodes bytes in the middle of a frame. Then overwrites the frame, because the result must not refer to the memory of the frame. */
export function read(bytes: Uint8Array, by: MsgpackPayload = codec): unknown {
  const frame = Buffer.concat([Buffer.from('before'), bytes, Buffer.from('behind')]);
  const value = by.read(frame, 6, 6 + bytes.length);
  frame.fill(0xff);
  return value;
}

export const trip = (value: unknown): unknown => read(written(value));

export const payload = (hex: string): Buffer =>
  Buffer.concat([Buffer.of(MSGPACK_MAGIC), Buffer.from(hex, 'hex')]);
