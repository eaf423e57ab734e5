/** When a decoder has more shapes, it forgets all of them. */
const MAX_SHAPES = 1_024;
/** Longer keys and keys with other characters are not remembered, since comparing them takes too long. */
const SHORT_KEY = /^[\0-\x7f]{0,32}$/;

/**
 * The first keys of a map, in the order in which they arrived. `key` is the last of them. Each shape in
 * `next` has one key more.
 */
export class Shape {
  readonly key: string;
  /** The shape that followed last time. The next map of the same kind probably continues in the same way. */
  likely: Shape | undefined = undefined;
  readonly next = new Map<string, Shape>();

  constructor(key: string) {
    this.key = key;
  }
}

/**
 * Remembers which keys follow each other in maps, because messages of one kind have the same keys in the same
 * order. The decoder then compares the next key with the expected key, instead of making a string of its
 * bytes and checking that the map has no such key yet. Without this class, decoding maps would be 20 to 30%
 * slower, and slower than `JSON.parse`.
 */
export class Shapes {
  empty = new Shape('');
  #count = 0;

  add(shape: Shape, key: string): Shape | undefined {
    if (!SHORT_KEY.test(key)) return undefined;
    if (++this.#count > MAX_SHAPES) {
      this.#count = 1;
      this.empty = new Shape('');
    }
    const next = new Shape(key);
    shape.next.set(key, next);
    return next;
  }
}
