import type { NetworkInterface } from '../../core/platform/index.ts';
import { type DiskSettings, Folder } from './functions/index.ts';
import type { SimProcess } from './process.ts';
import type { SimUdpSocket } from './sim-datagrams.ts';
import type { SimListener } from './sim-streams.ts';

export const LOOPBACK = '127.0.0.1';
const FIRST_EPHEMERAL_PORT = 32_768;
const LAST_EPHEMERAL_PORT = 60_999;

/**
 * A simulated machine. It has one address. The simulated programs (`SimProcess`) on the machine share its
 * ports.
 */
export class Machine {
  /** The host part of its nodes' names. */
  readonly name: string;
  readonly address: string;
  /** Relative paths of its programs begin here. @internal */
  readonly folder = new Folder();
  readonly listeners: SimListener[] = [];
  readonly sockets: SimUdpSocket[] = [];
  /** All processes since the start of the simulation, in the order of their start. */
  readonly processes: SimProcess[] = [];
  #nextPort = FIRST_EPHEMERAL_PORT;

  constructor(name: string, address: string) {
    this.name = name;
    this.address = address;
  }

  nodeNames(): readonly string[] {
    return [...new Set(this.processes.filter(({ isNode }) => isNode).map(({ name }) => name))];
  }

  /** Whether the machine has lost power: packets get no answer, not even a refusal. */
  get isOff(): boolean {
    return (
      this.processes.every((process) => !process.isAlive) && (this.processes.at(-1)?.endedSilently ?? false)
    );
  }

  interfaces(): readonly NetworkInterface[] {
    const loopback = {
      name: 'lo',
      address: LOOPBACK,
      family: 'IPv4',
      netmask: '255.0.0.0',
      internal: true,
    } as const;
    if (this.address === LOOPBACK) return [loopback];
    return [
      loopback,
      { name: 'eth0', address: this.address, family: 'IPv4', netmask: '255.0.0.0', internal: false },
    ];
  }

  /** Whether a process on this machine can listen at this address. */
  owns(address: string | undefined): boolean {
    return address === undefined || isAny(address) || isLoopback(address) || address === this.address;
  }

  ephemeralPort(isTaken: (port: number) => boolean): number {
    for (let tried = FIRST_EPHEMERAL_PORT; tried <= LAST_EPHEMERAL_PORT; tried++) {
      const port = this.#nextPort;
      this.#nextPort = port === LAST_EPHEMERAL_PORT ? FIRST_EPHEMERAL_PORT : port + 1;
      if (!isTaken(port)) return port;
    }
    throw Object.assign(new Error(`no free port on ${this.name}`), { code: 'EADDRINUSE' });
  }
}

/** The longest time of a sync on a healthy disk. */
export const SYNC_MS = 5;

const disks = new WeakMap<object, DiskSettings>();

/** Returns the settings that all disks of a simulation share. */
export function disksOf(network: object): DiskSettings {
  return disks.getOrInsert(network, { syncMs: 0 });
}

/** A name without a host gets a machine of its own. */
export const fullName = (name: string): string => (name.includes('@') ? name : `${name}@${name}.sim`);

export function shortName(name: string): string {
  const short = name.slice(0, name.indexOf('@'));
  return fullName(short) === name ? short : name;
}

export const isLoopback = (address: string): boolean =>
  address === 'localhost' || address === '::1' || address.startsWith('127.');

export const isAny = (address: string): boolean => address === '0.0.0.0' || address === '::';

export function systemError(code: string, message: string): Error {
  return Object.assign(new Error(`${message}: ${code}`), { code });
}
