/** Which spec files belong to which suite. CONTRIBUTING.md, "Tests", says what each suite is for. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export type Suite = 'quick' | 'system' | 'package' | 'deep';

export const ROOT = join(import.meta.dirname, '../../');

export const specFiles = (): string[] =>
  (readdirSync(join(ROOT, 'spec'), { recursive: true }) as string[])
    .filter((path) => path.endsWith('.spec.ts'))
    .map((path) => `spec/${path.replaceAll('\\', '/')}`);

/** The name says it, as in `pool.system.spec.ts`. All of `spec/interop` needs Erlang or network namespaces. */
export function suiteOf(file: string): Suite {
  const named = /\.(system|package|deep)\.spec\.ts$/.exec(file)?.[1] as Suite | undefined;
  return named ?? (file.startsWith('spec/interop/') ? 'system' : 'quick');
}

/** `deep` runs these files once more, with new seeds and more runs. */
export const isRandomized = (file: string): boolean =>
  / from '(fast-check|.*\/seeds\.ts)';$/m.test(readFileSync(join(ROOT, file), 'utf8'));
