/**
 * A binary, a charlist, a quoted atom, the start of a map, a pid or the like, `=>`, a bracket or a separator,
 * or anything between them.
 */
const TOKEN =
  /<<"(?:[^"\\]|\\.)*(?:"(?:\/utf8)?(?:\.\.\.)?>>|$)|<<[\d,:]*(?:\.\.\.)?>>|"(?:[^"\\]|\\.)*(?:"|$)|'(?:[^'\\]|\\.)*(?:'|$)|#\{|#?\w*<[^<>]*>|=>|[{}[\],|]|[^\s{}[\],|"'<#]+|\S/gs;

const CLOSING: Readonly<Record<string, string>> = { '{': '}', '[': ']', '#{': '}' };

interface Value {
  readonly text: string;
  /** If the value is an atom that can be a key as in `name: 1`. */
  readonly key?: string;
  /** If the value is a tuple of such an atom and another value: `name: 1`. */
  readonly entry?: string;
}

/**
 * Converts a value from Erlang's syntax to Elixir's: `{sell,<<"tea">>}` becomes `{:sell, "tea"}`.
 * @param text - may be cut at its end
 */
export function elixirText(text: string): string {
  const tokens = text.match(TOKEN) ?? [];
  let next = 0;

  /**
   * Reads the values up to the closing bracket, and returns them with this bracket. It is empty if the text
   * is cut before it.
   */
  const readAll = (end: string): { readonly values: readonly Value[]; readonly close: string } => {
    const values: Value[] = [];
    while (next < tokens.length) {
      const token = tokens[next]!;
      if (token === end) {
        next += 1;
        return { values, close: end };
      }
      if (token === ',' || token === '|' || token === '=>') next += 1;
      else values.push(read());
    }
    return { values, close: '' };
  };

  const read = (): Value => {
    const token = tokens[next]!;
    next += 1;
    const end = CLOSING[token];
    if (end === undefined) return simpleValue(token);
    const { values, close } = readAll(end);
    if (token === '#{') return { text: mapText(values, close) };
    if (token === '[') {
      const isKeywords = values.length > 0 && values.every(({ entry }) => entry !== undefined);
      return {
        text: `[${values.map((value) => (isKeywords ? value.entry : value.text)).join(', ')}${close}`,
      };
    }
    const [key, second] = values;
    return {
      text: `{${values.map((value) => value.text).join(', ')}${close}`,
      ...(values.length === 2 && key?.key !== undefined && { entry: `${key.key}: ${second!.text}` }),
    };
  };

  const values: string[] = [];
  while (next < tokens.length) values.push(read().text);
  return values.join(' ');
}

function mapText(values: readonly Value[], close: string): string {
  const pairs: (readonly [key: Value, value: Value | undefined])[] = [];
  let struct = '';
  for (let i = 0; i < values.length; i += 2) {
    if (values[i]!.key === '__struct__') struct = values[i + 1]?.text ?? '';
    else pairs.push([values[i]!, values[i + 1]]);
  }
  const isShort = pairs.every(([{ key }, value]) => key !== undefined || value === undefined);
  const texts = pairs.map(([key, value]) => {
    if (value === undefined) return key.text;
    return isShort ? `${key.key}: ${value.text}` : `${key.text} => ${value.text}`;
  });
  return `%${struct}{${texts.join(', ')}${close}`;
}

function simpleValue(token: string): Value {
  if (token.startsWith('<<"')) return { text: token.slice(2).replace(/(?:\/utf8)?(\.\.\.)?>>$/, '$1') };
  if (token.startsWith('"')) return { text: `~c${token}` };
  if (token.startsWith("'Elixir.")) return { text: token.slice("'Elixir.".length, -1) };
  if (token.startsWith("'") && token.length > 1) {
    const name = token.slice(1, -1);
    return /^\w+$/.test(name) ? { text: `:${name}`, key: name } : { text: `:"${name}"` };
  }
  if (/^<\d/.test(token)) return { text: `#PID${token}` };
  if (/^(?:true|false|nil)$/.test(token)) return { text: token };
  return /^[\p{Ll}][\p{L}\d_@]*$/u.test(token) ? { text: `:${token}`, key: token } : { text: token };
}
