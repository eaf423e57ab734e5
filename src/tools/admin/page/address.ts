/**
 * The URL holds all that the page shows: `#failures?match=card&key=order/42`. So Back, a reload and a link
 * show the same. It holds nothing that acts on the cluster, because anybody can write a link.
 *
 * The name of a field is a path. To set `key` removes `key/task`, which was about the previous key.
 */
import { useLayoutEffect, useReducer } from 'preact/hooks';

/** An empty value removes its field. */
export type Fields = Readonly<Record<string, string | readonly string[]>>;

/**
 * What a change does to the history. `push` adds an entry, and `replace` does not. `type` adds one for all
 * the letters that a person types into a field.
 */
type Entry = 'push' | 'replace' | 'type';

let redraw = (): void => {};
/** The field that a person has typed into since the last navigation. */
let typed: string | undefined;

function read(): { readonly view: string; readonly fields: URLSearchParams } {
  const [view = '', ...rest] = location.hash.slice(1).split('?');
  return { view, fields: new URLSearchParams(rest.join('?')) };
}

/** Returns the name of the view. The root of the page calls it, so each change of the URL draws all again. */
export function useView(): string {
  const [, draw] = useReducer<number, void>((count) => count + 1, 0);
  useLayoutEffect(() => {
    const follow = (): void => {
      typed = undefined;
      draw();
    };
    redraw = draw;
    addEventListener('popstate', follow);
    return () => removeEventListener('popstate', follow);
  }, []);
  return read().view;
}

export const field = (name: string): string => read().fields.get(name) ?? '';

export const fieldList = (name: string): readonly string[] => read().fields.getAll(name);

/** Returns the link to this view with other fields. */
export function hrefWith(changes: Fields): string {
  const { view, fields } = read();
  for (const [name, value] of Object.entries(changes)) {
    for (const old of [...fields.keys()]) if (`${old}/`.startsWith(`${name}/`)) fields.delete(old);
    for (const one of [value].flat()) if (one !== '') fields.append(name, one);
  }
  fields.sort();
  // People read these URLs, and both characters are common in keys.
  const query = String(fields).replace(/%2F|%40/g, decodeURIComponent);
  return `#${view || 'overview'}${query && `?${query}`}`;
}

export function go(changes: Fields, entry: Entry = 'push'): void {
  const href = hrefWith(changes);
  if (href === hrefWith({})) return;
  const name = entry === 'type' ? Object.keys(changes)[0] : undefined;
  if (entry === 'replace' || (name !== undefined && name === typed)) history.replaceState(null, '', href);
  else history.pushState(null, '', href);
  typed = name;
  redraw();
}

/** Like `useState()`, but the URL holds the value. */
export const useField = (name: string, entry?: Entry) =>
  [field(name), (value = ''): void => go({ [name]: value }, entry)] as const;

export const useFlag = (name: string) =>
  [field(name) !== '', (isSet: boolean): void => go({ [name]: isSet ? 'yes' : '' })] as const;
