/** Reads and writes the file of `checkShapes`, which people edit and merge. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { isPlain, show } from '../../core/checks.ts';
import { messageOf, OptionsError } from '../../core/errors.ts';
import { readJson } from '../../core/platform/json-file.ts';
import type { EntityShapes, Shapes, StepShape } from './changes.ts';

const isCount = (value: unknown): boolean => value === undefined || Number.isInteger(value);

const hasOnly = <T>(entries: Readonly<Record<string, T>> | undefined, test: (entry: T) => boolean): boolean =>
  entries === undefined || (isPlain(entries) && Object.values(entries).every(test));

const isType = (type: unknown): boolean => typeof type === 'string';

const isStep = (step: StepShape): boolean =>
  isPlain(step) && isCount(step.times) && hasOnly(step.returns, isType);

const isEntity = (entry: EntityShapes): boolean =>
  isPlain(entry) && isCount(entry.version) && hasOnly(entry.state, isType) && hasOnly(entry.steps, isStep);

export function readShapes(path: string): Shapes {
  if (!existsSync(path)) return new Map();
  try {
    const content = readJson(path);
    if (!isPlain(content)) throw new Error(`it holds ${show(content)}`);
    const shapes: Shapes = new Map(Object.entries(content));
    for (const [name, entry] of shapes)
      if (!isEntity(entry)) throw new Error(`its entry "${name}" does not describe an entity`);
    return shapes;
  } catch (error) {
    throw new OptionsError(
      'file',
      `checkShapes cannot read ${path}: ${messageOf(error)}. Repair the file, or restore it from version control`,
    );
  }
}

const sorted = (_key: string, value: unknown): unknown =>
  isPlain(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;

const textOf = (shapes: Shapes): string => `${JSON.stringify(Object.fromEntries(shapes), sorted, 2)}\n`;

/** Leaves a file without news alone, so that formatters, line endings and file watchers are not disturbed. */
export function writeShapes(path: string, before: Shapes, after: Shapes): void {
  if (textOf(before) === textOf(after)) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, textOf(after));
}
