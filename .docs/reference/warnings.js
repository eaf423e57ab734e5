/** The page "Warnings": one section for each code, from its rule and its docstring in the catalogue. */
import { CORE_WARNINGS } from '../../src/core/platform/warnings/index.ts';
import { DURABLE_WARNINGS } from '../../src/durable/warnings/index.ts';
import { read } from '../files.js';
import { undescribed } from './api.js';

const WARNINGS = { ...CORE_WARNINGS, ...DURABLE_WARNINGS };

const CATALOGUE = [
  ...['nodes', 'network', 'processes'].map((name) => read(`src/core/platform/warnings/${name}.ts`)),
  ...['entities', 'keys', 'tasks'].map((name) => read(`src/durable/warnings/${name}.ts`)),
];

/** A docstring, and the code that follows it. */
const DESCRIBED = /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*([A-Z][A-Z\d_]*):/g;

const docstrings = new Map(
  Array.from(CATALOGUE.join('\n').matchAll(DESCRIBED), ([, text, code]) => [
    code,
    text.replace(/^ *\* ?/gm, '').trim(),
  ]),
);

const RATES = { always: 'every time', minute: 'once a minute', hour: 'once an hour' };

const OPENING = `Each log line at the level \`warn\` or \`error\` has a code, such as \`[TASK_STUCK]\`, at the end of its first line.
Filter and alert by the code: it is stable, while the text may change.

A rate of once a minute or once an hour applies to each code, entity and task, whatever the key or the step is. Some codes
count separately for each peer or kind of failure. The next line that is written says how many were dropped. A code with the rate
"every time" may have a limit of its own. For example, the same warning about a browser's call or connection is written once a minute.`;

function section(code) {
  const [level, area, rate] = WARNINGS[code];
  if (!docstrings.has(code)) undescribed.push(code);
  return `## ${code}\n\nLevel: \`${level}\`. Area: \`${area}\`. Rate: ${RATES[rate]}.\n\n${docstrings.get(code)}`;
}

export const warnings = [OPENING, ...Object.keys(WARNINGS).sort().map(section)];
