import { createSocket } from 'node:dgram';
import { existsSync, readFileSync } from 'node:fs';
import { isIPv6 } from 'node:net';
import { hostname, networkInterfaces } from 'node:os';
import { delimiter, join } from 'node:path';
import { monitorEventLoopDelay, performance } from 'node:perf_hooks';
// In Deno, only these timers have `unref()`.
import { clearInterval, setInterval } from 'node:timers';
import { getSystemErrorName } from 'node:util';
import { ConnectionError } from '../../errors.ts';
import type { Host, NetworkInterface } from '../index.ts';
import { isVisible } from '../permissions.ts';
import { accountCookie, loneCookie } from './cookie-file.ts';
import { heap } from './heap.ts';
import { print } from './output.ts';
import { projectCookie } from './project-cluster.ts';

/** Node.js measures the event loop's delay this often. 20 ms would take four times the processor time. */
const LOOP_RESOLUTION_MS = 100;

const exists = (path: string): boolean => isVisible(() => existsSync(path));

export const host: Host = {
  hostname: () => hostname().split('.', 1)[0] ?? '',
  variable: (name) => process.env[name],
  cookie: (created, isLone) =>
    projectCookie((isLone ? loneCookie : accountCookie)((name) => process.env[name], created)),
  get hasErlang() {
    const folders = (process.env.PATH ?? '').split(delimiter);
    return folders.some((folder) => exists(join(folder, 'epmd')) || exists(join(folder, 'epmd.exe')));
  },
  interfaces: () =>
    Object.entries(interfacesOrThrow()).flatMap(([name, addresses]): NetworkInterface[] =>
      (addresses ?? []).map(({ address, family, netmask, internal }) => ({
        name,
        address,
        family,
        netmask,
        internal,
      })),
    ),
  sourceAddress,
  // `networkInterfaces()` lists only interfaces that are up. Linux has a file for each interface.
  hasInterface: (name) => /^(?!\.+$)[^/\s]+$/.test(name) && exists(`/sys/class/net/${name}`),
  links,
  memory: () => {
    const { rss, heapTotal, heapUsed, external } = process.memoryUsage();
    return { residentBytes: rss, heapBytes: heapTotal, heapUsedBytes: heapUsed, externalBytes: external };
  },
  heap,
  software: softwareOf(process.versions),
  loopTime: () => {
    const { active, idle } = performance.eventLoopUtilization();
    return { busyMs: active, idleMs: idle };
  },
  watchLoop,
  output: (text) => print(process.stdout, text).catch(() => {}),
};

/** The names come from `/proc`, because in a network namespace `/sys` may still show those of the machine. */
function links(): readonly string[] {
  const read = (file: string): string => {
    try {
      return readFileSync(file, 'utf8');
    } catch {
      return '';
    }
  };
  const names = read('/proc/net/dev').match(/[^\s:]+(?=:)/g) ?? [];
  return names.filter((name) => read(`/sys/class/net/${name}/operstate`) === 'up\n');
}

function softwareOf({ bun, deno, node }: NodeJS.ProcessVersions): string {
  if (bun !== undefined) return `Bun ${bun}`;
  return deno === undefined ? `Node.js ${node}` : `Deno ${deno}`;
}

function watchLoop(periodMs: number, measured: (delayMs: number) => void): () => void {
  const histogram = monitorEventLoopDelay({ resolution: LOOP_RESOLUTION_MS });
  histogram.enable();
  const timer = setInterval(() => {
    // Node.js records the time between two measurements, Bun and Deno only the delay.
    const pauseMs = histogram.min < (LOOP_RESOLUTION_MS * 1e6) / 2 ? 0 : LOOP_RESOLUTION_MS;
    const delayMs = histogram.count === 0 ? 0 : Math.max(0, histogram.max / 1e6 - pauseMs);
    histogram.reset();
    measured(delayMs);
  }, periodMs).unref();
  return () => {
    histogram.disable();
    clearInterval(timer);
  };
}

/** Connects a UDP socket, so that the system gives it the address that it would send from. Sends nothing. */
function sourceAddress(destination: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(isIPv6(destination) ? 'udp6' : 'udp4');
    const done = (address?: string): void => {
      socket.removeAllListeners();
      socket.on('error', () => {});
      socket.close();
      resolve(address);
    };
    socket.once('error', () => done());
    socket.bind(0, () => {
      // Without this, the system refuses to connect to a broadcast address.
      socket.setBroadcast(true);
      socket.once('connect', () => done(socket.address().address));
      socket.connect(9, destination);
    });
  });
}

/** Listing the interfaces needs a socket, so this fails without a free descriptor, and in some sandboxes. */
function interfacesOrThrow(): ReturnType<typeof networkInterfaces> {
  try {
    return networkInterfaces();
  } catch (cause) {
    // Node.js reports the error number with the wrong sign, so the error has no name.
    const errno = (cause as { readonly info?: { readonly errno?: number } }).info?.errno;
    const name = errno ? getSystemErrorName(-Math.abs(errno)) : String(cause);
    throw new ConnectionError(`cannot list the network interfaces: ${name}`, { cause });
  }
}
