import { IO_REPLY, IO_REQUEST } from '../../process/index.ts';
import { atom } from '../../term/atom.ts';
import { text } from '../../term/binary.ts';
import { inspectTerm } from '../../term/print.ts';
import { Tuple, tuple } from '../../term/tuple.ts';
import { shownNameOf } from '../erlang-process-info.ts';
import type { ExportedModules } from '../exports.ts';
import { otpModule } from '../otp-module.ts';
import { type BackendView, schedulerWallTime } from './observer-backend.ts';
import { receiveWithin } from './receive.ts';
import { printedPid } from './supervision.ts';

const CLEAR = '\u001b[2J\u001b[H';
const ROWS = 25;
const MIB = 1_048_576;

/**
 * The module of `observer_cli`, an Erlang tool that shows a node in a terminal. `observer_cli:start(Node)` on
 * an Erlang node calls `start(Interval)` of this module. That function draws a screen in the caller's
 * terminal until the user types `q`. The screen shows the processes with the longest mailboxes.
 */
export function observerCli(view: BackendView): ExportedModules[string] {
  const { processes, host, statistics } = view;

  const screen = (busyPercent: number): string => {
    const { residentBytes, heapUsedBytes } = host.memory();
    const all = processes.all().map((process) => {
      const name = inspectTerm(shownNameOf(process));
      return { pid: printedPid(process.pid), name, length: process.mailbox?.length ?? 0 };
    });
    const lines = [
      `${processes.node}  up ${Math.floor(statistics.uptimeMs / 1_000)} s`,
      `event loop ${busyPercent} %  memory ${Math.round(residentBytes / MIB)} MiB  heap used ${Math.round(heapUsedBytes / MIB)} MiB`,
      `${all.length} processes  ${processes.scheduler.waiting} of them runnable`,
      '',
      `${'pid'.padEnd(20)}${'mailbox'.padStart(9)}  name or function`,
      ...all
        .sort((a, b) => b.length - a.length)
        .slice(0, ROWS)
        .map(({ pid, name, length }) => `${pid.padEnd(20)}${String(length).padStart(9)}  ${name}`),
      '',
      'q and Enter: quit',
    ];
    return `${CLEAR}${lines.join('\n')}\n`;
  };

  return otpModule({
    start: [
      [1],
      async function (intervalMs: number) {
        const askForLine = (): void => {
          const request = tuple(atom('get_line'), atom('unicode'), '');
          this.send(this.groupLeader, tuple(IO_REQUEST, this.pid, atom('line'), request));
        };
        let [before] = schedulerWallTime(host, statistics);
        askForLine();
        for (;;) {
          const [now] = schedulerWallTime(host, statistics);
          const totalUs = Number(now!.at(2)) - Number(before!.at(2));
          const activeUs = Number(now!.at(1)) - Number(before!.at(1));
          before = now;
          await this.io.write(
            screen(totalUs === 0 ? 0 : Math.min(100, Math.round((100 * activeUs) / totalUs))),
          );
          const message = await receiveWithin(this, intervalMs);
          if (!(message instanceof Tuple) || message.elements[0] !== IO_REPLY) continue;
          const line = message.elements[2];
          // The terminal has ended, or cannot read input.
          if (line === atom('eof') || line instanceof Tuple) return atom('quit');
          if (text(line).trim() === 'q') return atom('quit');
          askForLine();
        }
      },
    ],
  });
}
