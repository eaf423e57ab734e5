/**
 * Marks by which nodes see whether they share a cookie: 16 bits of a slow hash, with the salt of the schema.
 * Too few bits to confirm a guessed cookie, and enough to tell two clusters apart in 65,535 of 65,536 cases.
 */
import { scrypt, scryptSync } from 'node:crypto';

/** A guess costs 16 MiB. Never change the hash: nodes of two releases would take each other for foreign. */
const COST = { N: 2 ** 14 } as const;
const MARK_BYTES = 2;

export class CookieMarks {
  readonly #isSimulated: boolean;
  readonly #known = new Map<string, number>();

  /** @param isSimulated - then the hash is quick, and needs no other thread */
  constructor(isSimulated: boolean) {
    this.#isSimulated = isSimulated;
  }

  async of(cookies: readonly string[], salt: string): Promise<number[]> {
    const marks: number[] = [];
    for (const cookie of cookies) {
      const id = `${salt} ${cookie}`;
      if (!this.#known.has(id)) this.#known.set(id, (await this.#hash(cookie, salt)).readUInt16BE());
      marks.push(this.#known.get(id)!);
    }
    return marks;
  }

  async #hash(cookie: string, salt: string): Promise<Buffer> {
    if (this.#isSimulated) return scryptSync(cookie, salt, MARK_BYTES, { N: 2 });
    return await new Promise((resolve, reject) =>
      scrypt(cookie, salt, MARK_BYTES, COST, (error, bytes) => (error ? reject(error) : resolve(bytes))),
    );
  }
}
