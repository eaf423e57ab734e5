/**
 * An immutable map whose keys are sorted strings, as an AVL tree. A change returns a new map that shares
 * nearly all nodes with the old one, so keeping an earlier version costs nothing. `undefined` is the empty
 * map.
 */
export type SortedMap<V> = Node<V> | undefined;

export interface Entry<V> {
  readonly key: string;
  readonly value: V;
}

interface Node<V> extends Entry<V> {
  readonly left: SortedMap<V>;
  readonly right: SortedMap<V>;
  readonly height: number;
}

/** `from` is included, and `to` is not. */
interface Range {
  readonly from?: string;
  readonly to?: string;
  readonly reverse?: boolean;
}

const heightOf = (map: SortedMap<unknown>): number => map?.height ?? 0;

function join<V>(left: SortedMap<V>, { key, value }: Entry<V>, right: SortedMap<V>): Node<V> {
  return { key, value, left, right, height: 1 + Math.max(heightOf(left), heightOf(right)) };
}

/** As `join`, for sides whose heights differ by up to two. */
function balance<V>(left: SortedMap<V>, entry: Entry<V>, right: SortedMap<V>): Node<V> {
  if (left !== undefined && left.height > heightOf(right) + 1) {
    const inner = left.right;
    if (heightOf(left.left) >= heightOf(inner)) return join(left.left, left, join(inner, entry, right));
    return join(join(left.left, left, inner!.left), inner!, join(inner!.right, entry, right));
  }
  if (right !== undefined && right.height > heightOf(left) + 1) {
    const inner = right.left;
    if (heightOf(right.right) >= heightOf(inner)) return join(join(left, entry, inner), right, right.right);
    return join(join(left, entry, inner!.left), inner!, join(inner!.right, right, right.right));
  }
  return join(left, entry, right);
}

export function valueAt<V>(map: SortedMap<V>, key: string): V | undefined {
  let node = map;
  while (node !== undefined && node.key !== key) node = key < node.key ? node.left : node.right;
  return node?.value;
}

export function withValue<V>(map: SortedMap<V>, key: string, value: V): SortedMap<V> {
  if (map === undefined || key === map.key) return join(map?.left, { key, value }, map?.right);
  return key < map.key
    ? balance(withValue(map.left, key, value), map, map.right)
    : balance(map.left, map, withValue(map.right, key, value));
}

export function without<V>(map: SortedMap<V>, key: string): SortedMap<V> {
  if (map === undefined) return undefined;
  if (key < map.key) return balance(without(map.left, key), map, map.right);
  if (key > map.key) return balance(map.left, map, without(map.right, key));
  if (map.right === undefined) return map.left;
  let next = map.right;
  while (next.left !== undefined) next = next.left;
  return balance(map.left, next, without(map.right, next.key));
}

export function* entriesIn<V>(map: SortedMap<V>, { from, to, reverse }: Range = {}): Generator<Entry<V>> {
  const path: Node<V>[] = [];
  for (let node = map; node !== undefined || path.length > 0;) {
    if (node === undefined) {
      const next = path.pop()!;
      yield next;
      node = reverse ? next.left : next.right;
    } else if (from !== undefined && node.key < from) node = node.right;
    else if (to !== undefined && node.key >= to) node = node.left;
    else {
      path.push(node);
      node = reverse ? node.right : node.left;
    }
  }
}
