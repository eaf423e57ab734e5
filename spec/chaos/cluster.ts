/**
 * Starts the members of the chaos cluster, and causes faults with signals and firewall rules. Each host is a network namespace. Members of
 * a host share its port mapper: OTP's `epmd` on hosts with an Erlang node, elsewhere the port mapper of a Beamish node.
 */
import { type ChildProcess, execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { bundle, OUT, removeBundles } from './bundle.ts';
import { Network } from './network.ts';
import type { View, Views } from './problems.ts';

const HERE = fileURLToPath(new URL('.', import.meta.url));
/** Members report every second. Without a report for this long, something is wrong. */
const SILENT_AFTER_MS = 3_000;
const KEPT_LINES = 200;
/** A node cannot start while its port mapper is suspended, so we start it again after this time. */
const RETRY_MS = 1_000;
const MAX_LINE_LENGTH = 2_000;
const EPMD_PORT = '4369';

/** The members of each host. The members in `BEAMS` are Erlang nodes, and all others are Beamish nodes. */
const HOSTS = [
  ['a', 'b'],
  ['c', 'd'],
  ['y', 'z'],
] as const;
const BEAMS: readonly string[] = ['b', 'y'];
export type MemberId = (typeof HOSTS)[number][number];
export const MEMBERS: readonly MemberId[] = HOSTS.flat();
export const HOST_COUNT = HOSTS.length;

interface Member {
  readonly id: MemberId;
  readonly host: number;
  readonly name: string;
  child: ChildProcess | undefined;
  shouldRun: boolean;
  view: View | undefined;
  viewAtMs: number;
  readonly log: string[];
}

export class ChaosCluster {
  readonly #network = new Network(HOST_COUNT);
  readonly #members: readonly Member[] = HOSTS.flatMap((ids, host) =>
    ids.map((id) => ({
      id,
      host,
      name: `${id}@${this.#network.address(host)}`,
      child: undefined,
      shouldRun: false,
      view: undefined,
      viewAtMs: 0,
      log: [],
    })),
  );
  #program = '';
  readonly #portMappers: ChildProcess[] = [];
  #crashes: string[] = [];

  async open(): Promise<void> {
    mkdirSync(OUT, { recursive: true });
    execFileSync('erlc', ['-o', OUT, join(HERE, 'beam_member.erl')]);
    this.#program = await bundle('beamish-member');
    this.#network.open();
    for (const host of HOSTS.keys()) {
      if (HOSTS[host]!.some((id) => BEAMS.includes(id)))
        this.#portMappers.push(this.#network.spawn(host, ['epmd']));
    }
  }

  close(): void {
    this.killAll();
    for (const mapper of this.#portMappers) mapper.kill();
    this.#network.close();
    removeBundles();
  }

  killAll(): void {
    for (const { id } of this.#members) this.kill(id);
  }

  #member(id: MemberId): Member {
    return this.#members.find((one) => one.id === id)!;
  }

  start(id: MemberId): void {
    const member = this.#member(id);
    if (member.shouldRun) return;
    member.shouldRun = true;
    this.#launch(member);
  }

  #launch(member: Member): void {
    const { id, name, host, log } = member;
    const isBeam = BEAMS.includes(id);
    const names = this.#members.map((one) => one.name);
    const beams = this.#members.flatMap((one) => (BEAMS.includes(one.id) ? [one.name] : []));
    const [all, others] = [names, beams].map((list) => `[${list.map((one) => `'${one}'`).join()}]`);
    const command = isBeam
      ? ['erl', '-noshell', '-name', name, '-setcookie', 'chaos', '-start_epmd', 'false', '-pa', OUT]
          .concat('-kernel', 'net_ticktime', '4')
          .concat('-eval', `beam_member:start(${all}, ${others})`)
      : [process.execPath, this.#program, name, ...names];
    const env = { ...process.env, HOME: OUT, ERL_CRASH_DUMP: '/dev/null' };
    const child = this.#network.spawn(host, command, env);
    member.child = child;
    member.view = undefined;
    createInterface({ input: child.stdout }).on('line', (line) => {
      if (member.child !== child) return;
      if (line.startsWith('{"nodes"')) {
        member.view = JSON.parse(line) as View;
        member.viewAtMs = performance.now();
      } else keep(log, line);
    });
    createInterface({ input: child.stderr }).on('line', (line) => keep(log, line));
    child.stdin.on('error', () => {});
    child.on('exit', (code, signal) => {
      if (member.child !== child || !member.shouldRun) return;
      if (member.view === undefined) {
        setTimeout(() => {
          if (member.child === child && member.shouldRun) this.#launch(member);
        }, RETRY_MS);
        return;
      }
      member.shouldRun = false;
      this.#crashes.push(`${name} ended by itself with ${signal ?? `code ${code}`}`);
    });
  }

  kill(id: MemberId): void {
    const member = this.#member(id);
    member.shouldRun = false;
    member.child?.kill('SIGKILL');
  }

  /** The sockets of the member stay open. */
  async freeze(id: MemberId, ms: number): Promise<void> {
    const { child } = this.#member(id);
    child?.kill('SIGSTOP');
    await sleep(ms);
    child?.kill('SIGCONT');
  }

  /** Drops all packets from one host to another host. The other direction stays open. */
  async cut(from: number, to: number, ms: number): Promise<void> {
    this.#network.cut(from, to);
    await sleep(ms);
    this.#network.join(from, to);
  }

  views(): Views {
    const now = performance.now();
    return new Map(
      this.#members
        .filter(({ shouldRun }) => shouldRun)
        .map(({ name, view, viewAtMs }) => [name, now - viewAtMs < SILENT_AFTER_MS ? view : undefined]),
    );
  }

  async logStates(): Promise<void> {
    for (const { id, child } of this.#members) if (BEAMS.includes(id)) child?.stdin?.write('state\n');
    await sleep(2_000);
  }

  takeCrashes(): string[] {
    return this.#crashes.splice(0);
  }

  async duplicateConnections(): Promise<string[]> {
    const owners = new Map(this.#members.map(({ child, name }) => [child?.pid, name]));
    const ends = new Map<string, string>();
    for (const host of HOSTS.keys()) {
      const connections = await this.#network.run(host, ['ss', '-tnpH', 'state', 'established']);
      for (const line of connections.split('\n')) {
        const [, , near, far, users = ''] = line.trim().split(/\s+/);
        const owner = owners.get(Number(/pid=(\d+)/.exec(users)?.[1]));
        if (near === undefined || far === undefined || owner === undefined) continue;
        const [one, other] = [near, far].map((end) => end.replace('[::ffff:', '').replace(']', ''));
        if (![one, other].some((end) => end!.endsWith(`:${EPMD_PORT}`))) ends.set(`${one} ${other}`, owner);
      }
    }
    const counts = new Map<string, number>();
    for (const [end, owner] of ends) {
      const peer = ends.get(end.split(' ').reverse().join(' '));
      if (peer === undefined || owner > peer) continue;
      const pair = `${owner} and ${peer}`;
      counts.set(pair, (counts.get(pair) ?? 0) + 1);
    }
    return [...counts].flatMap(([pair, count]) =>
      count > 1 ? [`${pair} have ${count} connections with each other`] : [],
    );
  }

  logs(lines: number): string[] {
    return this.#members.flatMap(({ name, log }) => log.slice(-lines).map((line) => `${name}: ${line}`));
  }
}

function keep(log: string[], line: string): void {
  log.push(line.slice(0, MAX_LINE_LENGTH));
  if (log.length > KEPT_LINES) log.shift();
}
