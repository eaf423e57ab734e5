/**
 * Returns a key as JSON writes it, without the quotes. SQLite cannot keep 0 or half of a surrogate pair. Rows
 * store this text, and checksums cover it. Queries by entity rely on the slash staying as it is.
 */
export function toText(key: string): string {
  return JSON.stringify(key).slice(1, -1);
}

export function fromText(text: unknown): string {
  return JSON.parse(`"${text}"`) as string;
}
