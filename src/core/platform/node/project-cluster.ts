import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { show, wrongOption } from '../../checks.ts';
import { OptionsError } from '../../errors.ts';
import { readJson } from '../json-file.ts';

/** The cluster of one project, so that other projects on the machine do not join it by accident. */
interface ProjectCluster {
  readonly id: string;
  /** The `package.json` that contains the id. */
  readonly file: string;
}

/**
 * Finds the cluster of this program's project: `"beamish": { "cluster": "shop-1f9a" }` in the nearest
 * `package.json` with this field. `beamish new` writes it.
 *
 * The search begins in the working folder, then in the folder of the program, because a service manager may
 * start the program elsewhere.
 * @throws OptionsError if the field is not a text, or its `package.json` is not UTF-8
 */
export function projectCluster(
  starts: readonly string[] = [workingFolder(), dirname(process.argv[1] ?? '')],
): ProjectCluster | undefined {
  for (const folder of starts.flatMap(withParents)) {
    const file = join(folder, 'package.json');
    const id = clusterIn(file);
    if (typeof id === 'string' && id !== '') return { id, file };
    if (id !== undefined) throw wrongOption(`beamish.cluster in ${file}`, 'a string', show(id));
  }
  return undefined;
}

/**
 * Returns the cookie of the project's cluster, or the account's cookie if the project has no cluster. The
 * project contains no secret: its cookie follows from the account's one.
 */
export function projectCookie(accountCookie: string, cluster = projectCluster()): string {
  if (cluster === undefined) return accountCookie;
  return createHmac('sha256', accountCookie).update(cluster.id).digest('hex');
}

/** Returns a folder and all folders that contain it, the nearest first. */
export function withParents(folder: string): readonly string[] {
  const parent = dirname(folder);
  return parent === folder ? [folder] : [folder, ...withParents(parent)];
}

/** Somebody may have deleted the working folder. */
function workingFolder(): string {
  try {
    return process.cwd();
  } catch {
    return '.';
  }
}

/**
 * A file that is missing, unreadable or not JSON names no cluster: the folders above may belong to anybody.
 * A file that is not UTF-8 is refused only if it has the field, or the node would join another cluster.
 */
function clusterIn(file: string): unknown {
  try {
    return readJson<{ beamish?: { cluster?: unknown } }>(file).beamish?.cluster;
  } catch (error) {
    if (error instanceof OptionsError && hasClusterField(file)) throw error;
    return undefined;
  }
}

/** The field's name is ASCII, to which UTF-16 adds only zero bytes. */
const hasClusterField = (file: string): boolean =>
  /"beamish"\s*:\s*\{[^}]*"cluster"/.test(readFileSync(file, 'latin1').replaceAll('\0', ''));
