/** A message for browsers, encoded once for all that get it. */
import { encode, packed, type ToPage, unpack } from '../browser/protocol.ts';

/** A frame keeps so many copies for readers with other ids. */
const MAX_OTHERS = 8;

export class Frame {
  /** About as many bytes as it has on the wire. */
  readonly bytes: number;
  readonly hasParts: boolean;
  readonly #json: string;
  readonly #parts: readonly Uint8Array[];
  #text: Buffer | undefined;
  #packed: Uint8Array | undefined;
  #others: Map<number | string, Frame> | undefined;

  /** @throws TypeError if a value cannot be sent */
  static of(message: ToPage): Frame {
    const parts: Uint8Array[] = [];
    return new Frame(encode(message, parts), parts);
  }

  private constructor(json: string, parts: readonly Uint8Array[]) {
    this.#json = json;
    this.#parts = parts;
    this.hasParts = parts.length > 0;
    // Packing copies the bytes, which their owner may change.
    this.bytes = (this.hasParts ? this.packed : this.text).length;
    let at = this.bytes - parts.reduce((sum, { length }) => sum + length, 0);
    this.#parts = parts.map(({ length }) => {
      at += length;
      return this.packed.subarray(at - length, at);
    });
  }

  get text(): Buffer {
    this.#text ??= Buffer.from(this.hasParts ? encode(unpack(this.packed) as ToPage) : this.#json);
    return this.#text;
  }

  get packed(): Uint8Array {
    this.#packed ??= packed(this.#json, this.#parts);
    return this.#packed;
  }

  /**
   * Returns the same message for another reader, without encoding its values again. The message must end with
   * a progress whose `missed` is 0.
   */
  for(id: number, missed: number): Frame {
    const key = missed === 0 ? id : `${id} ${missed}`;
    this.#others ??= new Map();
    let other = this.#others.get(key);
    if (other === undefined) {
      const json = `${this.#json.slice(0, -'0}]'.length).replace(/,\d+/, `,${id}`)}${missed}}]`;
      other = new Frame(json, this.#parts);
      if (this.#others.size < MAX_OTHERS) this.#others.set(key, other);
    }
    return other;
  }
}
