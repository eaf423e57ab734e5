/** Opens the files of `spec/golden/` as storages. `record-format-8.ts` uses this too, without Vitest. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { copiesReader } from '../../../../src/durable/storage/backends/copies/reader.ts';
import { withAbilities } from '../../../../src/durable/storage/contract/abilities.ts';
import { StateCodec } from '../../../../src/durable/storage/formats/state-codec.ts';
import type { NodeOptions, Storage } from '../../../../src/index.ts';
import type { Nodes } from '../../../support/nodes.ts';
import type { PostgresServer } from '../../../support/postgres.ts';
import { copyKeepers } from '../storage-backends.ts';

export const SOON = { timeout: 60_000 };
export const YEAR_MS = 365 * 86_400_000;

export const golden = (name: string): string => join(import.meta.dirname, '../../../golden', name);
export const readGolden = (name: string) => JSON.parse(readFileSync(golden(name), 'utf8'));

/** The bytes of each file in Base64, and null for a folder, by path. */
export type Contents = Record<string, string | null>;

/** Returns a new folder below `top`. */
export function folderIn(top: string, contents: Contents = {}): string {
  const root = mkdtempSync(join(top, 'data-'));
  for (const [path, content] of Object.entries(contents)) {
    mkdirSync(join(root, content === null ? path : dirname(path)), { recursive: true });
    if (content !== null) writeFileSync(join(root, path), content, 'base64');
  }
  return root;
}

/** Returns the path of a copy below `top`. */
export function databaseIn(top: string, name: string): string {
  const file = join(folderIn(top), 'states.db');
  copyFileSync(golden(name), file);
  return file;
}

export const copiesOn = (keeper: ReturnType<typeof copyKeepers>[number]): Storage =>
  withAbilities(keeper.storage(2, undefined), {
    appends: true,
    inspection: { reader: () => copiesReader(keeper.askHosts) },
  });

/** Returns `copies()` on a node that has got these messages. */
export function copiesAfter(name: string): Storage {
  const keeper = copyKeepers(['b'])[0]!;
  for (const { method, args } of readGolden(name).messages) {
    const answer = keeper.answer(method, new StateCodec().decode(Buffer.from(args, 'hex')) as unknown[]);
    if (method !== 'open') assert.equal(answer, 'stored');
  }
  return copiesOn(keeper);
}

export function loadDump({ bin, url }: PostgresServer, name: string): void {
  execFileSync(join(bin, 'psql'), ['-X', '-v', 'ON_ERROR_STOP=1', '-f', golden(name), url]);
}

/** Returns the options of a node whose wall clock is a year behind. */
export function yearBehind(nodes: Nodes): NodeOptions {
  const { env } = nodes.options();
  const clock = new Proxy(env!.clock!, {
    get: (real: Any, name) => (name === 'wallMs' ? () => real.wallMs() - YEAR_MS : real[name]?.bind?.(real)),
  });
  return { env: { ...env, clock }, log: 'silent' };
}
