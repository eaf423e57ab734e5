/** Writes a command with environment variables, so that a user can paste it into a shell. */

/** `windows` stands for cmd.exe and PowerShell. */
type Shell = 'posix' | 'windows';

/** Git Bash sets `MSYSTEM`. */
export const shellOf = ({ platform, env }: NodeJS.Process): Shell =>
  platform === 'win32' && !env.MSYSTEM ? 'windows' : 'posix';

const forPosix = (word: string): string =>
  /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

const forWindows = (word: string): string => (/^[\w@+=:./\\-]+$/.test(word) ? word : `"${word}"`);

/** Returns JSON whose strings contain no character that the shell would interpret. */
export function jsonForShell(shell: Shell, value: object): string {
  const escaped = (found: string): string =>
    found === '\\\\' ? found : `\\u00${found.charCodeAt(found.length - 1).toString(16)}`;
  return JSON.stringify(value).replace(shell === 'windows' ? /\\[\\"]|[&|<>^%!()]/g : /'/g, escaped);
}

/** @param variables - give plain words, or results of `jsonForShell` */
export function shellCommand(
  shell: Shell,
  variables: Readonly<Record<string, string>>,
  words: readonly string[],
): string {
  const entries = Object.entries(variables);
  if (shell === 'posix')
    return [...entries.map(([name, value]) => `${name}=${forPosix(value)}`), ...words.map(forPosix)].join(
      ' ',
    );
  // In the user's own shell, the variables would stay set for all later commands. So a second cmd.exe sets
  // them. PowerShell passes on everything after `--%` unchanged, and cmd.exe ignores that word.
  const settings = entries.map(([name, value]) => `set ${name}=${value}&& `).join('');
  return `cmd --% /c "${settings}${words.map(forWindows).join(' ')}"`;
}
