/** A space beside a bracket or after a comma, a text, a binary, a bracket, a comma, or anything between. */
const TOKEN =
  /(?<=[[{,]) | (?=[}\]])|<<(?:"(?:[^"\\]|\\.)*"(?:\/utf8)?|[\d,:]*)(?:\.\.\.)?>>|"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|#?\{|[[\]},]|(?:(?! [}\]])[^"'#{}[\],<])+|./gs;

const isOpening = (token: string): boolean => /^(?:#?\{|\[)$/.test(token);
const isClosing = (token: string): boolean => token === '}' || token === ']';

/**
 * Breaks a long value into indented lines. The value has the syntax of JavaScript, JSON or Erlang, and may be
 * cut at its end. A line break replaces the space that is there.
 */
export function layOut(text: string, width: number): string {
  const tokens = text.match(TOKEN) ?? [];
  const lengths = lengthsOf(tokens);
  /** The brackets around the current token, and whether each of them is broken into lines. */
  const around: { readonly isBroken: boolean; readonly isList: boolean }[] = [];
  let column = 0;
  let indent = 0;
  let result = '';
  const add = (token: string): void => {
    result += token;
    column += token.length;
  };
  const breakLine = (): void => {
    result += `\n${'  '.repeat(indent)}`;
    column = 2 * indent;
  };
  for (const [index, token] of tokens.entries()) {
    const isLast = isClosing(tokens[index + 1] ?? '');
    if (token === ' ' && around.at(-1)?.isBroken && (isLast || column === 2 * indent)) continue;
    if (isOpening(token)) {
      const isBroken = around.at(-1)?.isBroken !== false && !isLast && column + lengths[index]! > width;
      around.push({ isBroken, isList: token === '[' });
      add(token);
      if (!isBroken) continue;
      indent += 1;
      breakLine();
    } else if (isClosing(token)) {
      if (around.pop()?.isBroken) {
        indent -= 1;
        breakLine();
      }
      add(token);
    } else {
      add(token);
      const { isBroken = false, isList = false } = around.at(-1) ?? {};
      // The elements of a list share lines, because there may be very many short ones.
      if (token === ',' && isBroken && !(isList && column + lengths[index]! <= width)) breakLine();
    }
  }
  return result;
}

/** Returns the length of the value that begins at each opening bracket, and of the value after each comma. */
function lengthsOf(tokens: readonly string[]): readonly number[] {
  const lengths = tokens.map(() => Number.POSITIVE_INFINITY);
  const open: { readonly index: number; readonly start: number; comma: number; afterComma: number }[] = [];
  let position = 0;
  for (const [index, token] of tokens.entries()) {
    const level = open.at(-1);
    if (isOpening(token)) open.push({ index, start: position, comma: -1, afterComma: 0 });
    position += token.length;
    if (level === undefined || !(token === ',' || isClosing(token))) continue;
    if (level.comma >= 0) lengths[level.comma] = position - level.afterComma;
    level.comma = index;
    level.afterComma = position;
    if (token === ',') continue;
    lengths[level.index] = position - level.start;
    open.pop();
  }
  return lengths;
}
