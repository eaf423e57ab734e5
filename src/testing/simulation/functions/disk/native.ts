/** The undocumented native side of `node:fs`, as far as the simulation uses it. */
import type { Guest } from '../guest.ts';
import { withoutWarning } from './real.ts';

export interface Job {
  ondone(...result: unknown[]): void;
  run(): unknown;
}

export interface NativeHandle {
  close(): Promise<void>;
  closeSync(): void;
  releaseFD(): void;
  readStart(): void;
}

export interface Binding {
  readonly kUsePromises: symbol;
  readonly FSReqCallback: new () => { context?: unknown; oncomplete(...result: unknown[]): void };
  readonly FileHandle: new (fd: number) => NativeHandle;
  /** Since Node.js 26. */
  readonly ReadFileJob?: new () => Job;
  readonly WriteFileJob?: new () => Job;
}

const loaded = withoutWarning(() => (process as unknown as { binding(name: string): Binding }).binding('fs'));
/** False on other runtimes, and with the permission model. */
export const hasBinding =
  loaded?.FSReqCallback !== undefined && !process.versions.bun && !process.versions.deno;
export const binding = loaded!;

/** Gives a result to a program in a later turn. */
export function later(guest: Guest, deliver: () => void): void {
  guest.work.begin('a file')(() => guest.run(deliver));
}
