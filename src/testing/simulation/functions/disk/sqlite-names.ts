/**
 * How SQLite reads the name of a database, and where SQL has such names. A refusal of relative names would
 * need the same tokens and the same function, because a name may be a parameter.
 */
import { isAbsolute } from 'node:path';
import { unescape as unescapeUri } from 'node:querystring';

/**
 * Returns the name with a folder before its path, if that is relative.
 * @param folder - is called only then. It learns whether the name means a file, or shared memory
 * @param readsUris - is called only for a name that begins with `file:`
 */
export function inFolder(
  name: string,
  folder: (isFile: boolean) => string,
  readsUris: () => boolean,
): string {
  const isUri = name.startsWith('file:') && readsUris();
  const [, encoded = '', query] = (isUri && /^file:([^?#]*)(?:\?([^#]*))?/.exec(name)) || [];
  const path = isUri ? unescapeUri(encoded) : name;
  if (path === '' || path === ':memory:' || isAbsolute(path)) return name;
  if (!isUri) return folder(true) + name;
  const options = Object.fromEntries(new URLSearchParams(query));
  // With a slash, all connections would share a database of `memdb`.
  if (options.vfs === 'memdb') return name;
  return `file:${folder(options.mode !== 'memory').replace(/[%?#]/g, encodeURIComponent)}${name.slice('file:'.length)}`;
}

/** The first group is missing for a comment and for a byte order mark. */
const TOKEN =
  /--[^\n]*|\/\*.*?(?:\*\/|$)|\ufeff|((?:'[^']*')+|(?:"[^"]*")+|(?:`[^`]*`)+|\[[^\]]*\]|[\w$:@\x80-\uffff]+|\S)/gs;

interface Token {
  /** In upper case. */
  readonly word: string;
  readonly start: number;
  readonly end: number;
}

function statementsOf(sql: string): Token[][] {
  const statements: Token[][] = [[]];
  for (const { 1: text, index: start } of sql.matchAll(TOKEN))
    if (text === ';') statements.push([]);
    else if (text !== undefined)
      statements.at(-1)!.push({ word: text.toUpperCase(), start, end: start + text.length });
  return statements.filter((tokens) => tokens.length > 0);
}

export const onlySelects = (sql: string): boolean =>
  statementsOf(sql).every(([first]) => first!.word === 'SELECT');

/** Returns the expression in `ATTACH [DATABASE] … AS name` or `VACUUM [name] INTO …`. */
function fileOf(statement: readonly Token[]): Token[] {
  const words = statement.map(({ word }) => word);
  if (words[0] === 'VACUUM' && words.includes('INTO')) return statement.slice(words.indexOf('INTO') + 1);
  if (words[0] !== 'ATTACH') return [];
  let depth = 0;
  const end = words.findIndex((word) => {
    depth += Number(word === '(') - Number(word === ')');
    return depth === 0 && word === 'AS';
  });
  return statement.slice(words[1] === 'DATABASE' ? 2 : 1, Math.max(end, 0));
}

/** Lets each name of a file pass through an SQL function, because it may be a parameter or an expression. */
export function throughFunction(sql: string, name: string): string {
  if (!/\b(?:attach|vacuum)\b/i.test(sql)) return sql;
  return statementsOf(sql).reduceRight((text, statement) => {
    const tokens = fileOf(statement);
    if (tokens.length === 0) return text;
    const { start } = tokens[0]!;
    const { end } = tokens.at(-1)!;
    const given = text.slice(start, end);
    const isAlone = tokens.length === 1 && statement[0]!.word === 'ATTACH';
    return `${text.slice(0, start)} ${name}(${isAlone ? asString(given) : given}) ${text.slice(end)}`;
  }, sql);
}

/** `ATTACH` takes an identifier for a string, and a function would not. */
function asString(token: string): string {
  if (/^(?:['\d?$:@]|null$)/i.test(token)) return token;
  const quote = /^["`[]/.exec(token)?.[0];
  const inner = quote === undefined ? token : token.slice(1, -1);
  const text = quote === '"' || quote === '`' ? inner.replaceAll(quote + quote, quote) : inner;
  return `'${text.replaceAll("'", "''")}'`;
}
