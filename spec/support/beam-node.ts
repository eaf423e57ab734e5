/**
 * Starts real Erlang nodes for tests and benchmarks.
 *
 * No test uses the machine's own port mapper. Pass the port of `startEpmd()`, or of the port mapper in a Beamish node, as `epmdPort`.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { freePort } from './ports.ts';

export type OtpRelease = 23 | 25 | 26 | 27 | 28 | 29;

export interface BeamOptions {
  /** Such as `alpha@127.0.0.1`. If the host is a single word, the node starts with `-sname` instead of `-name`. */
  readonly name: string;
  readonly cookie: string;
  readonly epmdPort: number;
  /** Address to listen at, in Erlang's syntax. @default "{127,0,0,1}" */
  readonly listen?: string;
  /** Further arguments of `erl`: `['-hidden']`, `['-kernel', 'net_ticktime', '4']`. */
  readonly flags?: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
  /** Another release than the default needs BEAMISH_OTP_MATRIX (see `otpCommand`). */
  readonly release?: OtpRelease;
  /**
   * Returns the command that runs this program in a network namespace. The test then talks to the node through a socket file, because that
   * works across namespaces.
   */
  readonly within?: (program: readonly string[]) => readonly string[];
}

/** `text` is the value as Erlang prints it, and `etf` is the value in the external term format. */
export interface BeamValue {
  readonly text: string;
  readonly etf: Uint8Array;
}

interface Waiter {
  readonly text: string;
  resolve(value: BeamValue): void;
  reject(error: Error): void;
}

const START_LIMIT_MS = 30_000;
const DRIVER = fileURLToPath(new URL('./beam/beamish_driver.erl', import.meta.url));

/** The compiled driver, for each installation of Erlang. Loading the compiler takes longer than starting a node. */
const drivers = new Map<string, Buffer>();

/**
 * Erlang code that receives the driver (beamish_driver.erl) through a socket and runs it. If it gets the
 * source, it first compiles that in memory.
 */
const bootstrap = (address: Address) => `
spawn(fun() -> try
  {ok, S} = gen_tcp:connect(${typeof address === 'number' ? `{127,0,0,1}, ${address}, [{nodelay,true}` : `{local, "${address}"}, 0, [local`}, binary, {packet,4}, {active,false}]),
  {ok, Driver} = gen_tcp:recv(S, 0),
  Split = fun Split(Text, Line) -> case erl_scan:tokens([], Text, Line) of
    {done, {ok, Tokens, Next}, Rest} -> {ok, Form} = erl_parse:parse_form(Tokens), [Form | Split(Rest, Next)];
    _ -> [] end end,
  {ok, M, Binary} = case Driver of
    <<"FOR1", _/binary>> -> {ok, beamish_driver, Driver};
    _ -> compile:forms(Split(unicode:characters_to_list(Driver), 1), [report_errors]) end,
  {module, M} = code:load_binary(M, "beamish_driver", Binary),
  M:run(S, Binary)
catch C:R -> io:format(standard_error, "driver: ~0tp:~0tp~n", [C, R]), halt(1) end end).`;

export class Beam {
  readonly name: string;
  readonly #process: ChildProcess;
  readonly #socket: Socket;
  readonly #waiters = new Map<number, Waiter>();
  readonly #output: Output;
  readonly #ended: Promise<void>;
  #nextId = 1;
  #gone = false;

  /** @internal use `startBeam()` */
  constructor(name: string, process: ChildProcess, socket: Socket, output: Output, ended: Promise<void>) {
    this.name = name;
    this.#process = process;
    this.#socket = socket;
    this.#output = output;
    this.#ended = ended;
    readPackets(socket, (packet) => this.#answered(packet));
    void ended.then(() => {
      this.#gone = true;
      for (const waiter of this.#waiters.values())
        waiter.reject(new Error(`${name} has ended\n${output.text}`));
      this.#waiters.clear();
    });
  }

  get output(): string {
    return this.#output.text;
  }

  /** Resolves when the output contains this text. Do not call it again before it has resolved. */
  printed(text: string): Promise<void> {
    return new Promise((resolve) => {
      this.#output.onMore = () => {
        if (this.output.includes(text)) resolve();
      };
      this.#output.onMore();
    });
  }

  get unanswered(): readonly string[] {
    return [...this.#waiters.values()].map((waiter) => waiter.text);
  }

  /** The process id of the operating system. */
  get pid(): number | undefined {
    return this.#process.pid;
  }

  get ended(): Promise<void> {
    return this.#ended;
  }

  /**
   * Evaluates Erlang expressions, separated by commas. Returns the last value as Erlang prints it. The process that runs them ends only
   * with the node.
   */
  async eval(expressions: string): Promise<string> {
    return (await this.#request('e', expressions)).text;
  }

  /** Resolves when this node has noticed the end of a connection. Until then, it sends over the closed one. */
  async lost(node: string): Promise<void> {
    await this.eval(`net_kernel:monitor_nodes(true, [{node_type, all}]),
      [receive {nodedown, N, _} -> ok end || N <- nodes(connected), N =:= '${node}']`);
  }

  /** Returns the last value in the external term format. */
  async evalTerm(expressions: string): Promise<Uint8Array> {
    return (await this.#request('e', expressions)).etf;
  }

  /** The module must have no macros or includes. */
  async load(file: string): Promise<void> {
    await this.#request('l', await readFile(file, 'utf8'));
  }

  async stop(): Promise<void> {
    if (!this.#gone) {
      await this.#request('s', '').catch(() => undefined);
      // init:stop() stops one application after the other. If one of them hangs, kill the node.
      const limit = setTimeout(() => this.signal('SIGKILL'), START_LIMIT_MS);
      await this.#ended;
      clearTimeout(limit);
    }
    this.#socket.destroy();
  }

  async kill(): Promise<void> {
    this.signal('SIGKILL');
    await this.#ended;
    this.#socket.destroy();
  }

  /** `SIGSTOP` suspends the node (its sockets stay open), `SIGCONT` resumes it. */
  signal(signal: NodeJS.Signals): void {
    if (!this.#gone) signalGroup(this.#process, signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop();
  }

  #request(kind: 'e' | 'l' | 's', text: string): Promise<BeamValue> {
    if (this.#gone) return Promise.reject(new Error(`${this.name} has ended\n${this.#output.text}`));
    const id = this.#nextId++;
    const body = Buffer.from(text, 'utf8');
    const head = Buffer.alloc(5);
    head.writeUInt32BE(id, 0);
    head.write(kind, 4, 'latin1');
    return new Promise((resolve, reject) => {
      this.#waiters.set(id, { text, resolve, reject });
      writePacket(this.#socket, Buffer.concat([head, body]));
    });
  }

  #answered(packet: Buffer): void {
    const id = packet.readUInt32BE(0);
    const waiter = this.#waiters.get(id);
    this.#waiters.delete(id);
    if (waiter === undefined) return;
    if (packet.toString('latin1', 4, 5) === 'x') {
      waiter.reject(new Error(`${this.name}: ${packet.toString('utf8', 5)}`));
      return;
    }
    const textEnd = 9 + packet.readUInt32BE(5);
    waiter.resolve({ text: packet.toString('utf8', 9, textEnd), etf: packet.subarray(textEnd) });
  }
}

/** Resolves when other nodes can connect to the Erlang node, and it can evaluate expressions. */
export async function startBeam(options: BeamOptions): Promise<Beam> {
  const server = createServer();
  const directory = options.within === undefined ? undefined : await mkdtemp(join(tmpdir(), 'beamish-'));
  const address = await listenLocally(server, directory && join(directory, 'control'));
  const host = options.name.slice(options.name.indexOf('@') + 1);
  const args = [
    ...(host.includes('.') || host.includes(':') ? ['-name', options.name] : ['-sname', options.name]),
    ...['-setcookie', options.cookie, '-start_epmd', 'false', '-noinput', '-boot', 'start_clean'],
    ...['-kernel', 'inet_dist_use_interface', options.listen ?? '{127,0,0,1}'],
    ...(options.flags ?? []),
    ...['-eval', bootstrap(address)],
  ];
  const [command, prefix] = otpCommand('erl', options.release);
  const erl = [command, ...prefix, ...args];
  const [program, ...rest] = options.within?.(erl) ?? erl;
  const child = spawn(program!, rest, {
    // The node gets its own process group, so that signals reach it even if a script has started it.
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {
      ...process.env,
      ERL_EPMD_PORT: String(options.epmdPort),
      // Without this variable, a crash would write a dump file into the current directory.
      ERL_CRASH_DUMP: '/dev/null',
      ERL_CRASH_DUMP_SECONDS: '0',
      HOME: process.env.HOME ?? '/',
      ...options.variables,
    },
  });
  const output = new Output(child);
  const ended = endOf(child);
  const limit = setTimeout(() => signalGroup(child, 'SIGKILL'), START_LIMIT_MS);
  try {
    const socket = await Promise.race([
      greet(server, JSON.stringify([command, prefix, options.variables?.PATH ?? process.env.PATH])),
      ended.then(() => {
        throw new Error(`${options.name} ended before it was ready\n${output.text}`);
      }),
    ]);
    return new Beam(options.name, child, socket, output, ended);
  } finally {
    clearTimeout(limit);
    server.close();
    if (directory !== undefined) await rm(directory, { recursive: true });
  }
}

export interface Epmd {
  readonly port: number;
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

export async function startEpmd(addresses = '127.0.0.1'): Promise<Epmd> {
  const port = await freePort();
  const child = spawn('epmd', ['-port', String(port), '-address', addresses], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const output = new Output(child);
  const ended = endOf(child);
  let over = false;
  void ended.then(() => {
    over = true;
  });
  while (!(await answers(port))) {
    if (over) throw new Error(`epmd ended at once on port ${port}\n${output.text}`);
  }
  const stop = async () => {
    child.kill('SIGKILL');
    await ended;
  };
  return { port, stop, [Symbol.asyncDispose]: stop };
}

export function otpAvailable(program: string, versionFlag: string): boolean {
  const [command, prefix] = otpCommand(program);
  const { error, status } = spawnSync(command, [...prefix, versionFlag], { stdio: 'ignore' });
  return error === undefined && status !== 127;
}

export function beamAvailable(): boolean {
  return otpAvailable('erl', '-version');
}

/**
 * Returns the command for a program of OTP. By default, the release is BEAMISH_OTP_RELEASE (set by `npm run test:matrix`) or else the
 * installed one. BEAMISH_OTP_MATRIX names a script for other releases, which is called as `script 27 erl …`. The script must give the
 * program access to this machine's network. It may hide the files of this project from the program.
 */
export function otpCommand(
  program: string,
  release: OtpRelease | undefined = otpRelease(),
): readonly [command: string, prefix: readonly string[]] {
  if (release === undefined) return [program, []];
  const script = process.env.BEAMISH_OTP_MATRIX;
  if (script === undefined || script === '')
    throw new Error('set BEAMISH_OTP_MATRIX to a script that runs other releases of OTP');
  return [script, [String(release), program]];
}

/** `undefined` means the installed release. */
export function otpRelease(): OtpRelease | undefined {
  const given = process.env.BEAMISH_OTP_RELEASE;
  return given === undefined || given === '' ? undefined : (Number(given) as OtpRelease);
}

class Output {
  text = '';
  onMore: () => void = () => {};

  constructor(child: ChildProcess) {
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding('utf8').on('data', (more: string) => {
        this.text = (this.text + more).slice(-64 * 1024);
        this.onMore();
      });
    }
  }
}

function endOf(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    child.once('error', reject);
    child.once('close', () => resolve());
  });
}

function signalGroup(child: ChildProcess, signal: NodeJS.Signals): void {
  if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return;
  try {
    process.kill(-child.pid, signal);
  } catch {
    // The process has ended in the meantime.
  }
}

/** A port of 127.0.0.1, or the path of a socket file. */
type Address = number | string;

function listenLocally(server: Server, path?: string): Promise<Address> {
  return new Promise((resolve, reject) => {
    const listening = (): void => {
      const address = server.address();
      if (address === null) reject(new Error('no address was given'));
      else resolve(typeof address === 'string' ? address : address.port);
    };
    server.once('error', reject);
    if (path === undefined) server.listen(0, '127.0.0.1', listening);
    else server.listen(path, listening);
  });
}

async function greet(server: Server, installation: string): Promise<Socket> {
  const socket = await new Promise<Socket>((resolve) => server.once('connection', resolve));
  socket.on('error', () => socket.destroy());
  socket.setNoDelay(true);
  writePacket(socket, drivers.get(installation) ?? (await readFile(DRIVER)));
  const driver = await new Promise<Buffer>((resolve) => readPackets(socket, resolve));
  // The node sends nothing more before the first request.
  socket.removeAllListeners('data');
  drivers.set(installation, driver);
  return socket;
}

function writePacket(socket: Socket, body: Uint8Array): void {
  const head = Buffer.alloc(4);
  head.writeUInt32BE(body.length, 0);
  socket.write(Buffer.concat([head, body]));
}

function readPackets(socket: Socket, each: (packet: Buffer) => void): void {
  let pending: Buffer = Buffer.alloc(0);
  socket.on('data', (chunk: Buffer) => {
    pending = pending.length === 0 ? chunk : Buffer.concat([pending, chunk]);
    while (pending.length >= 4 && pending.length >= 4 + pending.readUInt32BE(0)) {
      const end = 4 + pending.readUInt32BE(0);
      each(pending.subarray(4, end));
      pending = pending.subarray(end);
    }
  });
}

function answers(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1');
    socket.once('connect', () => {
      socket.destroy();
      resolve(true);
    });
    socket.once('error', () => resolve(false));
  });
}
