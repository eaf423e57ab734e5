import { randomInt } from 'node:crypto';
import { existsSync, linkSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { OptionsError } from '../../errors.ts';
import { isBlank, tidy } from '../../settings.ts';
import { isVisible } from '../permissions.ts';

/** As in the cookies that Erlang creates. */
const COOKIE_LETTERS = 20;
const LETTER_A = 65;

/**
 * Reads `~/.erlang.cookie`, then `$XDG_CONFIG_HOME/erlang/.erlang.cookie`, as OTP does. If neither exists, it
 * creates `~/.erlang.cookie`. If there is no home directory, it throws: with a new cookie the node could not
 * join its cluster, and no error would say why.
 *
 * @throws OptionsError if other accounts can read the file, or if it is malformed, unreadable, or cannot be
 *   created
 * @see auth.erl of OTP, read_cookie/0
 */
export function accountCookie(variable: (name: string) => string | undefined, created?: () => void): string {
  const found = existingCookie(variable);
  if (found !== undefined) return found;
  const home = homeDirectory(variable);
  if (home === undefined) throw failure('HOME is not set, so there is no ~/.erlang.cookie');
  if (!existsSync(home)) throw failure(`the home directory ${home} does not exist`);
  const path = join(home, '.erlang.cookie');
  createCookie(path);
  created?.();
  const cookie = readCookie(path);
  if (cookie === undefined) throw failure(`the cookie file ${path} is a link to a file that does not exist`);
  return cookie;
}

/** All lone nodes of this program share it, so that a test can connect them. */
let temporaryCookie: string | undefined;

/**
 * Like `accountCookie`, for a node that looks for no cluster. If the account can have no cookie file, as in a
 * read-only container, the cookie is random.
 */
export function loneCookie(
  variable: (name: string) => string | undefined,
  created?: (isTemporary?: boolean) => void,
): string {
  try {
    return accountCookie(variable, created);
  } catch (error) {
    if (cookiePaths(variable).some((path) => isVisible(() => existsSync(path)))) throw error;
    temporaryCookie ??= randomCookie();
    created?.(true);
    return temporaryCookie;
  }
}

export function existingCookie(variable: (name: string) => string | undefined): string | undefined {
  for (const path of cookiePaths(variable)) {
    const cookie = readCookie(path);
    if (cookie) return cookie;
  }
  return undefined;
}

function cookiePaths(variable: (name: string) => string | undefined): string[] {
  const home = homeDirectory(variable);
  const configuration = configurationDirectory(variable, home);
  const directories = [home, configuration && join(configuration, 'erlang')];
  return directories.flatMap((directory) => (directory ? [join(directory, '.erlang.cookie')] : []));
}

function randomCookie(): string {
  return String.fromCharCode(...Array.from({ length: COOKIE_LETTERS }, () => LETTER_A + randomInt(26)));
}

function homeDirectory(variable: (name: string) => string | undefined): string | undefined {
  if (process.platform === 'win32') return homedir();
  return variable('HOME') || undefined;
}

/** The same directory as `filename:basedir(user_config, ...)` of OTP. */
function configurationDirectory(
  variable: (name: string) => string | undefined,
  home: string | undefined,
): string | undefined {
  if (process.platform === 'win32') return variable('APPDATA');
  if (process.platform === 'darwin') return home && join(home, 'Library', 'Application Support');
  return variable('XDG_CONFIG_HOME') || (home && join(home, '.config'));
}

function readCookie(path: string): string | undefined {
  let content: string;
  try {
    const stat = statSync(path);
    if (!stat.isFile()) throw failure(`the cookie file ${path} is not a regular file`);
    if (process.platform !== 'win32' && (stat.mode & 0o077) !== 0)
      throw failure(`the cookie file ${path} must be accessible by its owner only (chmod 400)`);
    content = readFileSync(path, 'utf8');
  } catch (error) {
    if (error instanceof OptionsError) throw error;
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw failure(`the cookie file ${path} cannot be read`, error);
  }
  return checkedCookie(path, content);
}

/** A cookie has printable characters. For OTP, spaces before the first line end belong to it. */
const COOKIE_FILE = /^([ -~]*)[\n\r ]*$/;

function checkedCookie(path: string, content: string): string {
  const cookie = (COOKIE_FILE.exec(content) ?? COOKIE_FILE.exec(tidy(content)))?.[1];
  if (cookie === undefined)
    throw failure(`the cookie file ${path} contains characters that a cookie cannot have`);
  if (isBlank(cookie)) throw failure(`the cookie file ${path} is empty`);
  return cookie;
}

/** If two nodes start together, the file that was created first stays. */
function createCookie(path: string): void {
  const cookie = randomCookie();
  const draft = `${path}.${process.pid}.${randomInt(2 ** 32)}`;
  try {
    writeFileSync(draft, cookie, { mode: 0o400, flag: 'wx' });
    // Like OTP, gives the file the time of the last midnight.
    const midnight = new Date();
    midnight.setHours(0, 0, 0, 0);
    utimesSync(draft, midnight, midnight);
    // Linking is atomic and never overwrites a file.
    linkSync(draft, path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return;
    throw failure(`the cookie file ${path} cannot be created`, error);
  } finally {
    // Removes the draft also after an error, because a full disk leaves an empty file.
    rmSync(draft, { force: true });
  }
}

function failure(what: string, cause?: unknown): OptionsError {
  const reason = cause === undefined ? '' : `: ${(cause as NodeJS.ErrnoException).code ?? String(cause)}`;
  const advice = 'Fix this, or set the option cookie or the environment variable BEAMISH_COOKIE.';
  return new OptionsError('cookie', `${what}${reason}. ${advice}`, cause === undefined ? {} : { cause });
}
