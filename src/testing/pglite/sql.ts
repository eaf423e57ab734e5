/** Reads as much of SQL as is needed to see what a statement does to its session. */

const TOKEN =
  /--[^\n]*|\/\*|e'(?:[^'\\]+|\\.|'')*'?|'[^']*'?|"[^"]*"?|(\$(?:[\p{L}_][\p{L}\d_]*)?\$).*?\1|[\p{L}_][\p{L}\d_$]*|[;()]/gisu;
const NAME = '("(?:[^"]|"")+"|[\\p{L}_][\\p{L}\\d_$]*|\\*)';
const COMMAND = new RegExp(
  `^(?:explain\\s.*?\\b(?=execute\\s))?(listen|unlisten|prepare|execute|deallocate|discard)\\b\\s*(?:prepare\\s+)?${NAME}`,
  'isu',
);
/** Also in the body of a function. A name too many does no harm. */
const SETTING =
  /(?:^|[;$']|\b(?:begin|then|else|loop)\b)\s*set\s+(?!local\s)(?:session\s+(?!authorization|characteristics))?([\w."]+)|set_config\s*\(\s*'([\w.]+)'/gi;
/** What the special forms of SET change. */
const SPECIAL: Readonly<Record<string, readonly string[]>> = {
  time: ['timezone'],
  schema: ['search_path'],
  names: ['client_encoding'],
  xml: ['xmloption'],
  session: [
    'session_authorization',
    ...['isolation', 'read_only', 'deferrable'].map((mode) => `default_transaction_${mode}`),
  ],
};

export const literal = (text: string): string => `E'${text.replace(/['\\]/g, '$&$&')}'`;
export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`;

/** Returns the statements of a query, without comments. */
export function statementsOf(sql: string): string[] {
  const statements = [''];
  let from = 0;
  let depth = 0;
  TOKEN.lastIndex = 0;
  for (let found = TOKEN.exec(sql); found !== null; found = TOKEN.exec(sql)) {
    const [token] = found;
    if (token === '(') depth += 1;
    else if (token === ')') depth -= 1;
    else if (token === '/*' || token.startsWith('--') || (token === ';' && depth === 0)) {
      statements[statements.length - 1] += `${sql.slice(from, found.index)} `;
      if (token === ';') statements.push('');
      if (token === '/*') TOKEN.lastIndex = endOfComment(sql, TOKEN.lastIndex);
      from = TOKEN.lastIndex;
    }
  }
  statements[statements.length - 1] += sql.slice(from);
  return statements.map((statement) => statement.trim()).filter((statement) => statement !== '');
}

/** Comments can be nested. */
function endOfComment(sql: string, from: number): number {
  const mark = /\/\*|\*\//g;
  mark.lastIndex = from;
  for (let depth = 1; depth > 0;) {
    const found = mark.exec(sql);
    if (found === null) return sql.length;
    depth += found[0] === '/*' ? 1 : -1;
  }
  return mark.lastIndex;
}

/** For a statement about a channel or a prepared statement, returns the verb and the name. */
export function commandOf(statement: string): readonly [verb: string, name: string] | readonly [] {
  const [, verb, name] = COMMAND.exec(statement) ?? [];
  if (verb === undefined || name === undefined) return [];
  const folded = name.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
  return [verb.toLowerCase(), name.startsWith('"') ? name.slice(1, -1).replaceAll('""', '"') : folded];
}

/** Returns the names of the settings that a statement may change for its session. */
export function settingsOf(statement: string, parameters: readonly (string | null)[]): string[] {
  const named = [...statement.matchAll(SETTING)].map((found) => found[1] ?? found[2]!);
  const bound = [...statement.matchAll(/set_config\s*\(\s*\$(\d+)/gi)].map(
    (found) => parameters[Number(found[1]) - 1] ?? '',
  );
  return [...named, ...bound]
    .map((name) => name.replaceAll('"', '').toLowerCase())
    .flatMap((name) => (Object.hasOwn(SPECIAL, name) ? SPECIAL[name]! : [name]))
    .filter((name) => !/^(|seed|constraints|transaction(_isolation|_read_only|_deferrable)?)$/.test(name));
}

export const readsCopyData = (statement: string): boolean =>
  /^copy\b.*\bfrom\s+std(in|out)\b/is.test(statement);

/** Whether a statement opens or configures a transaction, and does nothing else. */
export const isOpening = (statement: string): boolean =>
  /^(begin|start\s+transaction|set\s+(local|transaction))\b/i.test(statement);
