import type { postgres } from '../../../../../src/durable/storage/backends/postgres/index.ts';
import type * as Beamish from '../../../../../src/index.ts';

export type Release = Pick<typeof Beamish, 'entity' | 'startNode'> & { readonly postgres: typeof postgres };

export const POINTS = [
  'before the open',
  'after the open',
  'before the write',
  'after the write',
  'in the write',
] as const;

export const jobIn = ({ entity }: Pick<Release, 'entity'>, work: (id: string) => void) =>
  entity('job', { state: { adds: 0, isDone: false } }, (self, id) => {
    const task = self.task('work', async ({ step, update }) => {
      await step('work', async () => work(id));
      update('done', (state) => {
        state.isDone = true;
      });
    });
    return {
      add() {
        self.state.adds += 1;
        task.start();
      },
      read: () => ({ ...self.state }),
    };
  });
