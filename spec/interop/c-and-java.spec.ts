/**
 * Tests programs that join a cluster without Erlang's virtual machine. `erl_call` is a command of OTP that calls a function on a node.
 * Jinterface is OTP's library for nodes in Java, and ei its library for nodes in C.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { actor, at, atom, type Node, type Pid, tuple } from '../../src/index.ts';
import { needs } from '../support/needs.ts';
import { compileC, compileJava } from '../support/other-implementations.ts';
import { keepErrorsOf } from '../support/output.ts';
import { inProcess, Lab, once } from './lab.ts';

const run = promisify(execFile);
const FIXTURES = fileURLToPath(new URL('./fixtures/', import.meta.url));

const Counter = actor('counter', () => {
  let n = 0;
  return { add: (by: number) => (n += by) };
});

const Mirror = actor('mirror', (self) => {
  self.onMessage((message) => {
    const [from, what] = message as unknown as [Pid, unknown];
    self.send(from, tuple(atom('back'), what));
    self.send(at(from.node, 'box'), atom('by_name'));
    const brief = self.spawn(async (other) => {
      // The peer links to this process, and then sends it a message.
      await other.receive();
      other.exit(atom('enough'));
    });
    self.send(at(from.node, 'box'), tuple(atom('link'), brief));
  });
  return {};
});

let lab: Lab;
let node: Node;
let work: string;
const children: ChildProcess[] = [];

const env = () => ({ ...process.env, ERL_EPMD_PORT: String(lab.epmdPort) });

beforeAll(async () => {
  work = mkdtempSync(join(tmpdir(), 'beamish-c-and-java-'));
  lab = await Lab.open();
  node = await lab.node('host', {
    exports: {
      sums: {
        add: (a: number, b: number) => a + b,
        fail: () => {
          throw new TypeError('no');
        },
        async speak(this: { io: { write(text: string): Promise<void> } }) {
          await this.io.write('spoken\n');
          return atom('done');
        },
      },
    },
  });
  node.spawn(Counter, [], { name: 'counter' });
  node.spawn(Mirror, [], { name: 'mirror' });
});
afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  await lab?.close();
  rmSync(work, { recursive: true, force: true });
});

describe('erl_call', needs('Erlang'), () => {
  const call = async (...args: readonly string[]) => {
    const all = ['-c', lab.cookie, '-name', node.name, '-h', 'caller', ...args];
    const { stdout } = await run('erl_call', all, { env: env(), timeout: 20_000 }).catch((error) => error);
    return String(stdout);
  };

  it('erl_call -a calls exported functions only', async () => {
    expect(await call('-a', 'sums add [2,3]')).toBe('5');
    expect(await call('-a', 'os cmd ["id"]')).toMatch(/badrpc.*undef/);
    expect(await call('-a', 'sums fail []')).toMatch(/badrpc.*js_error/);
  });

  it('erl_call -fetch_stdout prints the output before the result', async () => {
    expect(await call('-fetch_stdout', '-a', 'sums speak []')).toBe('spoken\ndone');
  });

  it('erl_call -e, which runs Erlang code, is refused, and the node continues to work', async () => {
    const child = spawn('erl_call', ['-c', lab.cookie, '-name', node.name, '-h', 'caller', '-e'], {
      env: env(),
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (more) => (output += more));
    child.stdin.end('1+1.');
    await new Promise((resolve) => child.once('close', resolve));
    expect(output).toMatch(/undef/);
    expect(await call('-a', 'sums add [1,1]')).toBe('2');
  });
});

describe('Jinterface', needs('Erlang', 'Java', 'Jinterface'), () => {
  it('a Java node can ping, call, link, and get messages', { tags: 'slow' }, async () => {
    const program = await compileJava(join(FIXTURES, 'Client.java'), work);
    const { stdout } = await run('java', [...program, node.name, lab.cookie], {
      env: env(),
      timeout: 60_000,
    });
    expect(stdout.trim().split('\n')).toEqual([
      'ping: true',
      'ping of a missing node: false',
      'gen_call: true 2',
      'to the pid of the Java mailbox: {back,"text"}',
      'to the name of the Java mailbox: by_name',
      'exit: enough',
      'rpc: 5',
      expect.stringMatching(/^rpc of a function that is not exported: \{badrpc,\{'EXIT',\{undef,/),
    ]);
  });
});

describe('a C node', needs('Erlang', 'gcc', 'ei'), () => {
  it('a C node can connect, accept a connection, send, receive and use ei_rpc', async () => {
    // The C node closes its first connection. The test waits until `node` has noticed that, because messages sent earlier would be lost.
    const left = once(node, 'nodedown', 'cnode@127.0.0.1');
    const program = join(work, 'cnode');
    await compileC(join(FIXTURES, 'cnode.c'), program);
    const child = spawn(program, ['cnode', lab.cookie, node.name], {
      env: env(),
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    keepErrorsOf(child);
    children.push(child);
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    const next = async () => (await lines.next()).value;
    expect(await next()).toBe('rpc: 5');
    expect(await next()).toBe('answer: {back, "from C"}');
    expect(await next()).toBe('listening: cnode@127.0.0.1');
    await left;
    const answer = await inProcess(node, async (self) => {
      self.send(at('cnode@127.0.0.1', 'any_name'), tuple(atom('hello'), [1, 2000]));
      const got = await self.receive({ timeout: 20_000 });
      self.send(at('cnode@127.0.0.1', 'any_name'), atom('bye'));
      return got;
    });
    expect(answer).toBe(atom('got_it'));
    expect(await next()).toBe(`connected by: ${node.name}`);
    expect(await next()).toBe('sent to: any_name');
    expect(await next()).toBe('message: {hello, [1, 2000]}');
  });
});
