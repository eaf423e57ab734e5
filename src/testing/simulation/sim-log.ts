import { type Log, type LogRecord, textOfLine } from '../../core/platform/logger.ts';
import type { SimProcess } from './process.ts';
import type { Timeline } from './timeline.ts';

const MAX_RECORDS = 10_000;

/** Log of one simulated process. Records also appear in the timeline. */
export class SimLog implements Log {
  readonly records: LogRecord[] = [];
  readonly #process: SimProcess;
  readonly #timeline: Timeline;

  constructor(process: SimProcess, timeline: Timeline) {
    this.#process = process;
    this.#timeline = timeline;
  }

  write(record: LogRecord): void {
    if (!this.#process.isAlive) return;
    this.records.push(record);
    if (this.records.length > MAX_RECORDS) this.records.splice(0, MAX_RECORDS / 2);
    this.#timeline.record(this.#process.name, 'log', `${record.level} ${record.area}: ${textOfLine(record)}`);
  }
}
