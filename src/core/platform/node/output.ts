import { plainText } from '../../plain-text.ts';
import { type Log, type LogRecord, textOfLine } from '../logger.ts';

/** Unread lines of standard error stay in memory. Above this many bytes, new lines are dropped. */
const MAX_UNREAD_BYTES = 16 * 1024 * 1024;

/** Standard output stays free for the program. */
export const log: Log = {
  write: (record) => {
    const { stderr } = process;
    if (stderr.writableLength > MAX_UNREAD_BYTES) throw new Error('stderr is read too slowly');
    return print(stderr, `${logLine(record, new Date())}\n`);
  },
};

/**
 * Formats a record: `time level node area: message [CODE]`. Text from a peer cannot forge a record or change
 * the terminal's colours, because control characters are escaped and further lines are indented.
 */
export function logLine(record: LogRecord, at: Date): string {
  const message = plainText(textOfLine(record)).replaceAll('\n', '\n    ');
  return `${at.toISOString()} ${record.level} ${record.node} ${record.area}: ${message}`;
}

/**
 * Rejects if the disk is full, the descriptor is closed, or the reader has gone.
 *
 * A stream that fails to write also emits `error`, which ends a program without a listener. We listen only
 * while our own write fails. So a failed write of the program itself has its usual effect.
 */
export function print(stream: NodeJS.WriteStream, text: string): Promise<void> {
  return new Promise((resolve, reject) => {
    stream.write(text, (error) => {
      if (!error) {
        resolve();
        return;
      }
      reject(error);
      // The event for an earlier write has been emitted already.
      if ((error as NodeJS.ErrnoException).code === 'ERR_STREAM_DESTROYED') return;
      if (stream.listeners('error').includes(ignore)) return;
      // The event follows this callback in the same turn of the event loop.
      stream.on('error', ignore);
      setImmediate(() => stream.off('error', ignore));
    });
  });
}

function ignore(): void {}
