import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { OptionsError } from '../../../../src/core/errors.ts';
import { accountCookie } from '../../../../src/core/platform/node/cookie-file.ts';
import { naming } from '../../../support/messages.ts';

describe("the account's cookie", () => {
  let home: string;

  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), 'beamish-cookie-'));
  });

  afterEach(() => {
    rmSync(home, { recursive: true, force: true });
  });

  const cookie = (variables: Record<string, string> = {}) =>
    accountCookie((name) => ({ HOME: home, ...variables })[name]);

  function write(content: string, mode = 0o400, directory = home): string {
    mkdirSync(directory, { recursive: true });
    const path = join(directory, '.erlang.cookie');
    writeFileSync(path, content);
    chmodSync(path, mode);
    return path;
  }

  it('is read from the home directory', () => {
    write('MONSTER');
    expect(cookie()).toBe('MONSTER');
  });

  it.each([
    ['abc\n', 'abc'],
    ['abc\r\n \n', 'abc'],
    ['abc \n', 'abc '],
    ['a b~!', 'a b~!'],
  ])('is read without the characters at the end that OTP ignores: %j is %j', (content, expected) => {
    write(content);
    expect(cookie()).toBe(expected);
  });

  it.each(['', '\n', 'abc\ndef', 'ab\tc', 'é'])('is refused when it is malformed: %j', (content) => {
    write(content);
    expect(() => cookie()).toThrow(OptionsError);
  });

  it('is refused if other accounts can read the file, and the error does not contain it', () => {
    write('MONSTER', 0o440);
    expect(() => cookie()).toThrow(/accessible by its owner only/);
    expect(() => cookie()).not.toThrow(/MONSTER/);
  });

  it('is refused if the path is not a regular file', () => {
    mkdirSync(join(home, '.erlang.cookie'));
    expect(() => cookie()).toThrow(/not a regular file/);
  });

  it.runIf(process.platform === 'linux')('can be in the configuration directory', () => {
    write('CONFIGURED', 0o400, join(home, '.config', 'erlang'));
    expect(cookie()).toBe('CONFIGURED');
    write('ELSEWHERE', 0o400, join(home, 'xdg', 'erlang'));
    expect(cookie({ XDG_CONFIG_HOME: join(home, 'xdg') })).toBe('ELSEWHERE');
    expect(cookie({ XDG_CONFIG_HOME: join(home, 'xdg'), HOME: '' })).toBe('ELSEWHERE');
    expect(existsSync(join(home, '.erlang.cookie'))).toBe(false);
  });

  it('is created if there is none: twenty capital letters that only the owner can read', () => {
    const made = cookie();
    expect(made).toMatch(/^[A-Z]{20}$/);
    expect(cookie()).toBe(made);
    const path = join(home, '.erlang.cookie');
    expect(readFileSync(path, 'latin1')).toBe(made);
    expect(statSync(path).mode & 0o777).toBe(0o400);
    expect(readdirSync(home)).toEqual(['.erlang.cookie']);
  });

  it('needs a home directory that exists', () => {
    expect(() => accountCookie(() => undefined)).toThrow(/HOME is not set.*option cookie.*BEAMISH_COOKIE/);
    const missing = join(home, 'missing');
    expect(() => cookie({ HOME: missing })).toThrow(
      /home directory .*missing does not exist.*option cookie.*BEAMISH_COOKIE/,
    );
    expect(readdirSync(home)).toEqual([]);
  });

  it('causes an error if its file cannot be created, and no file is left behind', () => {
    writeFileSync(join(home, 'file'), '');
    expect(() => cookie({ HOME: join(home, 'file') })).toThrow(/cannot be read: ENOTDIR/);
    symlinkSync('/nowhere/cookie', join(home, '.erlang.cookie'));
    expect(() => cookie()).toThrow(naming('link', 'not exist'));
    expect(readdirSync(home).sort()).toEqual(['.erlang.cookie', 'file']);
  });

  it('causes an error if the account may not read or create its file', () => {
    // The account root may read and create every file, so the program then uses another account.
    const attempt = (directory: string): string => {
      const module = new URL('../../../../src/core/platform/node/cookie-file.ts', import.meta.url).href;
      const program = `
        const { accountCookie } = await import(${JSON.stringify(module)});
        if (process.getuid() === 0) {
          process.setgid(65534);
          process.setuid(65534);
        }
        try { accountCookie((name) => ({ HOME: ${JSON.stringify(directory)} })[name]); console.log('found one'); }
        catch (error) { console.log(error.message); }
      `;
      const args = ['--import', 'tsx', '--input-type=module', '-e', program];
      return execFileSync(process.execPath, args, { encoding: 'utf8' });
    };
    chmodSync(home, 0o555);
    expect(attempt(home)).toMatch(/cannot be created: EACCES.*BEAMISH_COOKIE/);
    chmodSync(home, 0o755);
    write('MONSTER', 0o000);
    expect(attempt(home)).toMatch(/cannot be read: EACCES.*BEAMISH_COOKIE/);
    expect(readdirSync(home)).toEqual(['.erlang.cookie']);
  });

  it('is the same for processes that create it at the same time', async () => {
    const module = new URL('../../../../src/core/platform/node/cookie-file.ts', import.meta.url).href;
    const program = `
      const { accountCookie } = await import(${JSON.stringify(module)});
      process.stdout.write('ready');
      process.stdin.once('data', () => { console.log(accountCookie((name) => process.env[name])); process.exit(); });
    `;
    const children = Array.from({ length: 4 }, () =>
      spawn(process.execPath, ['--import', 'tsx', '--input-type=module', '-e', program], {
        env: { PATH: process.env.PATH, HOME: home },
      }),
    );
    await Promise.all(children.map((child) => once(child.stdout, 'readable')));
    for (const child of children) child.stdin.write('go');
    const made = await Promise.all(children.map((child) => text(child.stdout)));
    expect(new Set(made)).toEqual(
      new Set([`ready${readFileSync(join(home, '.erlang.cookie'), 'latin1')}\n`]),
    );
    expect(readdirSync(home)).toEqual(['.erlang.cookie']);
  });
});
