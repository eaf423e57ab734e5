import { type ChildProcess, spawn } from 'node:child_process';
import type { NodeOptions } from '../../../src/index.ts';
import { compiled } from '../compiled.ts';

/** A Beamish node in another operating system process. */
export class FarNode {
  readonly name: string;
  readonly ended: Promise<void>;
  readonly #child: ChildProcess;

  private constructor(name: string, child: ChildProcess) {
    this.name = name;
    this.#child = child;
    this.ended = new Promise((resolve) => child.once('close', () => resolve()));
  }

  static async start(
    options: Pick<NodeOptions, 'cookie' | 'epmd' | 'netTickTime' | 'hidden' | 'registry'> & {
      readonly name: string;
    },
  ): Promise<FarNode> {
    const args = [compiled('spec/support/far/program'), JSON.stringify(options)];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] });
    const far = new FarNode(options.name, child);
    let said = '';
    child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      said = (said + text).slice(-10_000);
    });
    await new Promise<void>((resolve, reject) => {
      child.stdout?.once('data', () => resolve());
      void far.ended.then(() => reject(new Error(`${options.name} has ended\n${said}`)));
    });
    return far;
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  async kill(): Promise<void> {
    this.#child.kill('SIGKILL');
    await this.ended;
  }
}
