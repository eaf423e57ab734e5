export interface Host {
  /** The signal of the call to which the running code belongs. */
  signal(): AbortSignal | undefined;
  request(module: string, fn: string, args: readonly unknown[]): Promise<unknown>;
}

export const HOST = Symbol.for('beamish.serve');
