import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { EpmdKeeper, type EpmdKeeperOptions, type EpmdMode } from '../../../src/core/epmd/keeper.ts';
import { Telemetry } from '../../../src/core/platform/events.ts';
import type { LogRecord } from '../../../src/core/platform/logger.ts';
import { Logger } from '../../../src/core/platform/logger.ts';
import { platformEnv } from '../../../src/core/platform/node/index.ts';
import { compiled } from '../compiled.ts';

export interface TestKeeper {
  readonly keeper: EpmdKeeper;
  readonly telemetry: Telemetry;
  readonly records: readonly LogRecord[];
}

export function makeKeeper(
  port: number,
  mode: EpmdMode = 'auto',
  overrides: Partial<EpmdKeeperOptions> = {},
): TestKeeper {
  const env = platformEnv();
  const telemetry = new Telemetry('test');
  const records: LogRecord[] = [];
  const logger = new Logger({ write: (record) => records.push(record) }, env.clock, 'test');
  const keeper = new EpmdKeeper({
    ...env,
    telemetry,
    logger,
    mode,
    port,
    listenHost: '127.0.0.1',
    maxSockets: 128,
    ...overrides,
  });
  return { keeper, telemetry, records };
}

interface Report {
  readonly role: string;
  readonly creation: number;
}

export class KeeperProcess {
  readonly name: string;
  readonly ended: Promise<void>;
  readonly reports: Report[] = [];
  readonly #process: ChildProcess;
  readonly #waiters: (() => void)[] = [];
  #stderr = '';
  #hasEnded = false;

  constructor(epmdPort: number, name: string, port: number) {
    this.name = name;
    this.#process = spawn(
      process.execPath,
      [compiled('spec/support/epmd/keeper-process'), String(epmdPort), name, String(port)],
      { stdio: ['ignore', 'pipe', 'pipe'] },
    );
    this.#process.stderr?.on('data', (chunk) => {
      this.#stderr += chunk;
    });
    createInterface({ input: this.#process.stdout! }).on('line', (line) => {
      this.reports.push(JSON.parse(line) as Report);
      for (const wake of this.#waiters.splice(0)) wake();
    });
    this.ended = new Promise((resolve) => {
      this.#process.once('close', () => {
        this.#hasEnded = true;
        for (const wake of this.#waiters.splice(0)) wake();
        resolve();
      });
    });
  }

  /** Resolves after `count` registrations. */
  async registered(count = 1): Promise<Report> {
    for (;;) {
      const report = this.reports[count - 1];
      if (report !== undefined) return report;
      if (this.#hasEnded) throw new Error(`${this.name} has ended\n${this.#stderr}`);
      await new Promise<void>((resolve) => this.#waiters.push(resolve));
    }
  }

  async kill(signal: 'SIGKILL' | 'SIGTERM' = 'SIGKILL'): Promise<void> {
    this.#process.kill(signal);
    await this.ended;
  }
}
