/** Turns the docstrings of all exports into Markdown, and sorts them into the pages of `topics.js`. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
// TypeScript 7 has no stable compiler API yet. This package bundles an older compiler. Unlike an alias of
// `typescript`, it has no command `tsc`, which npm would link instead of the project's.
import { getLibFiles, ts } from '@ts-morph/common';
import { anchorOf, ROOT, read } from '../files.js';
import { checkMembers, FAMILIES, namesOf } from './members.ts';
import { PROCESSES, TOPICS } from './topics.js';

/** Members that the reference leaves out: private ones, those that JavaScript or Node.js calls, and those that only carry a type. */
const HIDDEN = /^(#.*|toString|valueOf|__answers|__address|\[(PRINT|INSPECT|DEFINITION|answers)\])$/;

const LITERAL = /^(-?[\d._]+|true|false|undefined|Infinity|(["'`])[^"'`]*\2|\{.*\}|\[.*\])$/;

const { exports } = JSON.parse(read('package.json'));

/** The entry points of the package, and their sources: `dist/index.js` is made from `src/index.ts`. */
const entries = Object.entries(exports)
  // The plugin has a written page, lint.md.
  .filter(([path]) => path !== './lint')
  .filter(([, entry]) => typeof entry === 'object')
  .map(([path, entry]) => [
    path.replace('.', 'beamish'),
    join(
      ROOT,
      entry.import.default
        .replace('./dist/postgres', 'src/durable/storage/backends/postgres')
        .replace(/^\.\/dist(?=\/(browser|react|serve|web)\/)/, 'src/bridges')
        .replace('./dist', 'src')
        .replace(/js$/, 'ts'),
    ),
  ]);

const settings = { module: ts.ModuleKind.NodeNext, strict: true, noLib: true, types: [] };
const library = getLibFiles().find(({ fileName }) => fileName.endsWith('lib.es5.d.ts'));
const host = ts.createCompilerHost(settings);
host.readFile = (file) => (file === library.fileName ? library.text : readFileSync(file, 'utf8'));
// Reading the types of other packages would take seconds.
host.directoryExists = (folder) => !folder.includes('/node_modules');
const program = ts.createProgram([library.fileName, ...entries.map(([, source]) => source)], settings, host);
const checker = program.getTypeChecker();

/** Constructors, and the signatures of types that are functions, have no name. They stand with the description of the whole type. */
const nameOf = (node) => node.name?.getText() ?? '';
const isCallable = (node) => ts.isFunctionLike(node) && !ts.isAccessor(node);
const headingOf = (node) => (isCallable(node) ? `${nameOf(node)}()` : nameOf(node));

const textOf = (comment) => ts.getTextOfJSDocComment(comment)?.trim() ?? '';
/** The text of a docstring, and its tags as `[name, text]`. */
function docOf(node) {
  const comments = ts.getJSDocCommentsAndTags(ts.isVariableDeclaration(node) ? node.parent.parent : node);
  const { comment, tags = [] } = comments.findLast(ts.isJSDoc) ?? {};
  const parse = ({ tagName, name, comment }) => [
    tagName.text,
    `${name?.getText() ?? ''} ${textOf(comment)}`.trim(),
  ];
  return { text: textOf(comment), tags: tags.map(parse) };
}
const isEmpty = ({ text, tags }) => text === '' && tags.length === 0;

/** Whether a type that the class extends or implements describes this member. */
const isInherited = (node) =>
  (node.parent?.heritageClauses ?? []).some(({ types }) =>
    types.some((type) => checker.getTypeAtLocation(type).getProperty(nameOf(node)) !== undefined),
  );
const isShown = (node) =>
  !HIDDEN.test(nameOf(node)) &&
  !ts.isClassStaticBlockDeclaration(node) &&
  !(ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Private) &&
  !docOf(node).tags.some(([tag]) => tag === 'internal') &&
  !(isEmpty(docOf(node)) && (ts.isConstructorDeclaration(node) || isInherited(node)));

/** The interfaces with the tag `@inline` that a declaration extends. Their members count as its own. */
const inlinedBy = (node) =>
  (node.heritageClauses ?? [])
    .flatMap(({ types }) =>
      types.flatMap((type) => checker.getTypeAtLocation(type).symbol?.declarations ?? []),
    )
    .filter((base) => docOf(base).tags.some(([tag]) => tag === 'inline'));

const membersOf = ({ declarations }) =>
  declarations
    .flatMap((node) => [...inlinedBy(node), node].flatMap(({ members }) => members ?? []))
    .filter(isShown);
const isType = ({ declarations: [node] }) =>
  ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node);

const isExported = (node) => (ts.getCombinedModifierFlags(node) & ts.ModifierFlags.Export) !== 0;
const pathOf = (node) =>
  node
    .getSourceFile()
    .fileName.split(`${ROOT}src/`)[1]
    ?.replace(/^(core|durable|bridges)\//, '');
const resolve = (symbol) => (symbol.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(symbol) : symbol);

/** The types that a declaration mentions outside of function bodies. */
function typesIn(node) {
  if (ts.isBlock(node) || ((ts.isClassElement(node) || ts.isTypeElement(node)) && !isShown(node))) return [];
  if (inlinedBy(node).length > 0) return membersOf({ declarations: [node] }).flatMap(typesIn);
  const name = node.typeName ?? (ts.isExpressionWithTypeArguments(node) && node.expression);
  const symbol = name && checker.getSymbolAtLocation(name);
  const types = symbol ? [resolve(symbol)] : [];
  ts.forEachChild(node, (child) => void types.push(...typesIn(child)));
  return types;
}

/** Signatures show these texts instead of the names of helper types. */
const plain = new Map([
  ['Address', 'EntityAddress'],
  ['AnyActor', 'Actor'],
  ['AnyDestination', 'Destination'],
  ['AnyPid', 'Pid'],
  ['Names', 'string | readonly string[]'],
  ['Program', 'Actor | Function'],
  ['ProgramArgs', 'ArgsOf'],
  ['ProgramPid', 'Pid'],
]);

/** The type of a declaration as the compiler sees it. */
function typeOf(node) {
  const { InTypeAlias, MultilineObjectLiterals, NoTruncation, UseSingleQuotesForStringLiteralType } =
    ts.NodeBuilderFlags;
  const flags = InTypeAlias | MultilineObjectLiterals | NoTruncation | UseSingleQuotesForStringLiteralType;
  const type = checker.typeToTypeNode(checker.getTypeAtLocation(node), undefined, flags);
  const code = ts.createPrinter().printNode(ts.EmitHint.Unspecified, type, node.getSourceFile());
  return code.replaceAll('    ', '  ');
}

/** The code of a declaration without its body and without words that do not matter to a caller. */
function codeOf(node) {
  // `LogArea` is `(typeof LOG_AREAS)[number]`, for example.
  if (ts.isTypeAliasDeclaration(node) && ts.isIndexedAccessTypeNode(node.type))
    return `type ${nameOf(node)} =\n  | ${typeOf(node).replaceAll(' | ', '\n  | ')}`;
  const end = node.body?.pos ?? node.members?.pos ?? node.initializer?.pos ?? node.end;
  const { text } = node.getSourceFile();
  const start = node.getStart();
  const indent = start - text.lastIndexOf('\n', start) - 1;
  const isTyped = node.type !== undefined || node.initializer === undefined;
  const code = text.slice(start, end).replace(/\s*[{;=]?\s*$/, isTyped ? '' : `: ${typeOf(node)}`);
  // Parameters with a default value are optional. `rest` stands for two parameters.
  return code
    .replaceAll(`\n${' '.repeat(indent)}`, '\n')
    .replace(/^((export|declare|async|readonly|override|public|abstract|static|function\*?) )*\*?/, '')
    .replace(/^get (\w+)\(\)/, '$1')
    .replace(/\breadonly (?=\w+\??:)/g, '')
    .replace(/\/\/ .*\s+/g, '')
    .replace('<const ', '<')
    .replace(/\bNoInfer<(\w+)>/g, '$1')
    .replace(/(\s+)\.\.\.rest: SpawnRest<(.*), (\w+)>/, '$1args?: $2,$1options?: $3')
    .replace(/, T = unknown>\(\s+(actor: A,)\s+(to: .*)LooseAddress<T, A>,\s+(.*),\s+\)/, '>($1 $2Pid, $3)')
    .replace(/, Other = never>.*(?=\): Client<)/s, '>(to: Destination<T>, options?: ClientOptions')
    .replace(/(\w+)(: [^=,(]+) = .+?(?=,|\):|\)$)/g, '$1?$2')
    .replace(/\b[A-Z]\w+/g, (name) => plain.get(name) ?? name);
}

function topicOf({ name, declarations: [node] }) {
  const matched = ({ paths }) => paths?.exec(pathOf(node))?.[0].length ?? 0;
  const [byPath] = TOPICS.filter(matched).sort((a, b) => matched(b) - matched(a));
  const byName = TOPICS.filter(({ names, first }) => names?.test(name) || first?.includes(name));
  return byName.find(({ apis }) => apis === undefined || apis.includes(byPath?.file)) ?? byPath;
}

/** An entry point may end with types that only the compiler needs. */
const isListed = ({ declarations: [node] }) =>
  !node.getSourceFile().text.slice(0, node.pos).includes('// Inferred types:');

/** All exports of the package, and the types that they mention, by symbol. */
const items = new Map();
for (const [entry, source] of entries) {
  const module = checker.getSymbolAtLocation(program.getSourceFile(source));
  for (const symbol of checker.getExportsOfModule(module).filter(isListed).map(resolve)) {
    const { name, declarations } = symbol;
    const topic = topicOf(symbol);
    if (topic === undefined)
      throw new Error(`${name} has no page. Add its path to .docs/reference/topics.js`);
    if (!items.has(symbol)) items.set(symbol, { name, entry, topic, declarations });
  }
}

/** All items in the order of the pages. A type follows the first export that mentions it. */
const ordered = new Set();
/** The items that each item mentions. */
const mentions = new Map();
function add(item) {
  if (ordered.has(item)) return;
  ordered.add(item);
  mentions.set(item, new Set());
  for (const symbol of item.declarations.flatMap(typesIn)) {
    const { name, declarations = [] } = symbol;
    const isHelper = declarations.some(
      (node) => ts.isInterfaceDeclaration(node) && isExported(node) && pathOf(node),
    );
    // Types such as `'a' | 'b'` say more than their names.
    const choices = declarations[0]?.type?.getText();
    if (!items.has(symbol) && /^['|]/.test(choices)) plain.set(name, choices);
    if (!items.has(symbol) && isHelper)
      items.set(symbol, { name, topic: topicOf(symbol) ?? item.topic, declarations });
    const type = items.get(symbol);
    mentions.get(item).add(type);
    if (type !== undefined && (type.entry === undefined || type.topic.names !== undefined)) add(type);
  }
}
for (const topic of TOPICS) {
  const { first = [] } = topic;
  const rank = (item) =>
    first.includes(item.name) ? first.indexOf(item.name) : first.length + Number(isType(item));
  const own = [...items.values()].filter((item) => item.topic === topic);
  if (topic.names === undefined) for (const item of own.sort((a, b) => rank(a) - rank(b))) add(item);
}
for (const item of items.values()) add(item);

const itemsOf = (topic) => [...ordered].filter((item) => item.topic === topic);
const titleOf = ({ declarations: [node] }) => headingOf(node);

// `entity()` and `Entity` have the same anchor, so GitHub numbers the second.
for (const topic of TOPICS) {
  const anchors = [anchorOf(topic.title)];
  for (const item of itemsOf(topic)) {
    const anchor = anchorOf(item.name);
    const count = anchors.filter((other) => other === anchor).length;
    anchors.push(anchor);
    item.address = `${topic.file}#${anchor}${count === 0 ? '' : `-${count}`}`;
  }
}
const linkTo = (item) => `[\`${titleOf(item)}\`](${item.address})`;

/** The exports and members that have no docstring. */
export const undescribed = [];

function noteOf([tag, text]) {
  if (tag === 'param' || tag === 'typeParam') return text.replace(/^([\w.]+)( -)?/, '- `$1`:');
  if (tag === 'throws') return `- Throws ${text.replace(/(?<![`.])\b[A-Z]\w*Error\b/g, '`$&`')}`;
  if (tag === 'returns') return `- Returns ${text}`;
  if (tag === 'default') return `**Default:** ${LITERAL.test(text) ? `\`${text}\`` : text}`;
  return text;
}

const isRepeated = (node, overloads) =>
  isCallable(node) && overloads.find((other) => codeOf(other) === codeOf(node)) !== node;

/** The tags of an overload follow its own text. A tag that several overloads have stands with the last. */
function paragraphsOf({ text, tags }, at, docs) {
  const later = docs.slice(at + 1).flatMap((doc) => doc.tags.map(noteOf));
  const notes = tags.map(noteOf).filter((note) => !later.includes(note));
  const isListed = (note) => note.startsWith('- ');
  return [text, notes.filter(isListed).join('\n'), ...notes.filter((note) => !isListed(note))];
}

/** The signatures and the paragraphs of one name. An overloaded function has several declarations. */
function describe(nodes) {
  const signatures = nodes.filter(
    (node) => nodes.length === 1 || node.body === undefined || !isCallable(node),
  );
  const unnamed = membersOf({ declarations: nodes }).filter((node) => nameOf(node) === '');
  const written = signatures.filter(
    (node) => node.members === undefined || (node.heritageClauses && inlinedBy(node).length === 0),
  );
  const codes = [
    ...new Set(written.map(codeOf)),
    ...unnamed.map((node) => codeOf(node).replace('constructor', `new ${nameOf(nodes[0])}`)),
  ];
  // An overload that repeats an earlier one is there for the compiler, and its comment is not for users.
  const docs = [...signatures.filter((node) => !isRepeated(node, signatures)), ...unnamed].map(docOf);
  if (docs.every(isEmpty)) undescribed.push(`${nodes[0].parent.name?.getText() ?? ''} ${nameOf(nodes[0])}`);

  // A code block has no links, and the options stand on another page.
  const mentioned = [...written, ...unnamed]
    .flatMap((node) => (node.members === undefined ? [node] : node.heritageClauses))
    .flatMap(typesIn)
    .map((symbol) => items.get(symbol));
  const options = [...new Set(mentioned)].filter((item) => item?.topic.names !== undefined);
  const paragraphs = [
    ...new Set(docs.flatMap(paragraphsOf)),
    options.length > 0 && `See ${options.map(linkTo).join(', ')}.`,
  ].filter(Boolean);
  return { code: codes.join(codes.some((code) => code.includes('\n')) ? '\n\n' : '\n'), paragraphs };
}

/** The site links the types in blocks with the word `signature`. GitHub ignores the word. */
const block = ({ code, paragraphs }) => [code && `\`\`\`ts signature\n${code}\n\`\`\``, ...paragraphs];
const inline = (code) => (code.includes('`') ? `\`\` ${code} \`\`` : `\`${code}\``);

/** The members of an item that have a name, as `{ item, name, nodes }`, in the order of the source. */
function namedMembersOf(item) {
  const nodes = membersOf(item).filter((node) => nameOf(node) !== '');
  const named = (name) => ({ item, name, nodes: nodes.filter((node) => nameOf(node) === name) });
  return [...new Set(nodes.map(nameOf))].map(named);
}
const fullNameOf = ({ item, nodes }) => `${item.name}.${headingOf(nodes[0])}`.replace('.[', '[');

/** Short fields form a list, unless each member needs a heading that people can search for and link to. */
function memberParts(members, hasHeadings) {
  const fields = [];
  const subsections = [];
  for (const member of members) {
    const { code, paragraphs } = describe(member.nodes);
    const isShort = !isCallable(member.nodes[0]) && !code.includes('\n');
    const heading = `### ${fullNameOf(member).replace(/[[\]]/g, '\\$&')}`;
    if (!isShort) subsections.push(heading, ...block({ code, paragraphs }));
    else if (hasHeadings) subsections.push(heading, inline(code), ...paragraphs);
    else fields.push(`- ${inline(code)}: ${paragraphs.join('\n\n').replace(/\n(?=.)/g, '\n  ')}`);
  }
  return [fields.join('\n'), ...subsections];
}

/** The members of these classes. An overriding member stands before the one that it overrides. */
const membersOfClasses = (classes) =>
  classes.flatMap((name) => namedMembersOf([...ordered].find((item) => item.name === name && item.entry)));
const pick = (members, names) => names.flatMap((name) => members.filter((member) => member.name === name));

for (const family of FAMILIES)
  checkMembers(family, [...new Set(membersOfClasses(family.classes).map(({ name }) => name))]);

/** A list of groups with links to their members, which stand on the page `file` or with their classes. */
function overviewOf(groups, members, file) {
  const link = (member) =>
    `[\`${headingOf(member.nodes[0])}\`](${file ?? member.item.topic.file}#${anchorOf(fullNameOf(member))})`;
  return Object.entries(groups)
    .map(([title, names]) => [title, names.split(' ').flatMap((name) => pick(members, [name]).slice(0, 1))])
    .filter(([, members]) => members.length > 0)
    .map(([title, members]) => `- **${title}:** ${members.map(link).join(',\n  ')}`)
    .join('\n');
}

const erlangTitleOf = (family) => `Process functions of ${family.name}`;

/** An overview of all that an app needs of a class, also what it inherits, and then its own members. */
function appParts(item, family) {
  const { classes, groups } = family;
  return [
    overviewOf(groups, membersOfClasses(classes.slice(classes.indexOf(item.name)))),
    `It also has [Erlang's process functions](${PROCESSES.file}#${anchorOf(erlangTitleOf(family))}).`,
    ...memberParts(pick(namedMembersOf(item), namesOf(groups)), true),
  ];
}

function erlangSectionOf(family) {
  const members = pick(membersOfClasses(family.classes.toReversed()), namesOf(family.erlang));
  const overview = overviewOf(family.erlang, members, PROCESSES.file);
  return [`## ${erlangTitleOf(family)}`, overview, ...memberParts(members, true)]
    .filter(Boolean)
    .join('\n\n');
}

function sectionOf(item) {
  const { name, entry, topic, declarations } = item;
  const parts = [`## ${titleOf(item)}`];
  if (entry && entry !== 'beamish' && !isType(item)) parts.push(`\`import { ${name} } from '${entry}'\``);
  parts.push(...block(describe(declarations)));
  const users =
    topic.names && [...ordered].filter((other) => other !== item && mentions.get(other).has(item));
  if (users?.length > 0) parts.push(`Used by ${users.map(linkTo).join(', ')}.`);

  const family = FAMILIES.find(({ classes }) => entry && classes.includes(name));
  if (family !== undefined) parts.push(...appParts(item, family));
  else parts.push(...memberParts(namedMembersOf(item), topic.names !== undefined));
  return parts.filter(Boolean).join('\n\n');
}

const links = (items) => items.map(linkTo).join(',\n  ');

/** A list item that links to a page and to each of its sections. */
export const indexOf = (topic) => `- [${topic.title}](${topic.file}): ${links(itemsOf(topic))}`;

/** Links to all exports of a topic, and their sections. */
export function apiOf(topic) {
  const own = itemsOf(topic);
  // Options and limits are listed by the topic of their source file.
  const groups = TOPICS.map((group) => [
    group.title.replace(/ API/, ''),
    own.filter(({ declarations }) => topicOf({ name: '', declarations }) === group),
  ]).filter(([, items]) => items.length > 0);
  const contents =
    topic.names === undefined
      ? links(own.filter(({ entry }) => entry)).replaceAll('\n  ', '\n')
      : groups.map(([title, items]) => `- ${title}: ${links(items)}`).join('\n');
  const opening = topic === PROCESSES ? FAMILIES.map(erlangSectionOf) : [contents];
  return [...opening, ...own.map(sectionOf)].map((text) => text.replaceAll(`](${topic.file}#`, '](#'));
}
