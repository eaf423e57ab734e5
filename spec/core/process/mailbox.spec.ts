import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Mailbox } from '../../../src/core/process/mailbox.ts';
import { runs } from '../../support/seeds.ts';

describe('a mailbox', () => {
  it('can return and remove a message at any position', () => {
    const mailbox = new Mailbox<number>();
    const model: number[] = [];
    let seed = 1;
    for (let step = 0; step < 5_000; step += 1) {
      seed = (seed * 48_271) % 2_147_483_647;
      if (model.length === 0 || seed % 5 < 3) {
        mailbox.push(step);
        model.push(step);
      } else {
        const index = seed % model.length;
        expect(mailbox.takeAt(index)).toBe(model.splice(index, 1)[0]);
      }
      expect(mailbox.length).toBe(model.length);
    }
    expect(Array.from({ length: mailbox.length }, (_, i) => mailbox.at(i))).toEqual(model);
  });

  it('keeps its messages in order, and apart from those of other mailboxes, however many arrive at once', {
    tags: 'slow',
  }, async () => {
    const step = fc.record({
      box: fc.nat(2),
      burst: fc.constantFrom(1, 3, 200, 300, 1_100, 2_100, 5_000),
      taken: fc.double({ min: 0, max: 1, noNaN: true }),
    });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
        const boxes = Array.from({ length: 3 }, () => new Mailbox<number>());
        const wanted: number[][] = boxes.map(() => []);
        let next = 0;
        const take = (box: number, count: number): void => {
          for (let i = 0; i < count; i++) expect(boxes[box]!.shift()).toBe(wanted[box]!.shift());
        };
        for (const { box, burst, taken } of steps) {
          for (let i = 0; i < burst; i++) {
            boxes[box]!.push(next);
            wanted[box]!.push(next++);
          }
          take(box, taken > 0.5 ? boxes[box]!.length : Math.floor(boxes[box]!.length * taken));
          for (const [i, mailbox] of boxes.entries()) {
            expect(mailbox.length).toBe(wanted[i]!.length);
            if (mailbox.length > 0) expect(mailbox.at(mailbox.length - 1)).toBe(wanted[i]!.at(-1));
          }
        }
        for (const box of boxes.keys()) take(box, boxes[box]!.length);
      }),
      { numRuns: runs(60) },
    );
  });
});
