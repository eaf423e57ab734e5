import type { BufferPool } from '../term/bytes/buffer-pool.ts';
import { ByteWriter } from '../term/bytes/writer.ts';
import { MsgpackPayload } from '../wire/payload/msgpack.ts';
import { PackedMessage } from '../wire/payload/payload.ts';
import type { Connection } from './connection.ts';
import { formatOf } from './waiting-signals.ts';

const CODEC = new MsgpackPayload();

/** A value for several nodes. It is encoded once, and the connections with that format copy the bytes. */
export class SharedValue {
  readonly value: unknown;
  readonly #pool: BufferPool;
  readonly #taken: Buffer[] = [];
  #packed: PackedMessage | undefined;

  constructor(value: unknown, pool: BufferPool) {
    this.value = value;
    this.#pool = pool;
  }

  /** @throws EncodeError */
  for(connection: Connection): unknown {
    const { value } = this;
    // Encoding text or bytes is only a copy.
    if (typeof value === 'string' || ArrayBuffer.isView(value) || formatOf(connection) !== 'msgpack')
      return value;
    this.#packed ??= this.#pack();
    return this.#packed;
  }

  #pack(): PackedMessage {
    const writer = new ByteWriter(0, this.#pool);
    const first = writer.buffer;
    CODEC.write(writer, this.value);
    this.#taken.push(first);
    if (writer.buffer !== first) this.#taken.push(writer.buffer);
    return new PackedMessage(writer.buffer.subarray(1, writer.position));
  }

  /** Call it once, after the last message. */
  release(): void {
    for (const buffer of this.#taken) this.#pool.give(buffer);
  }
}
