import { actor, child, type Node, supervisor } from '../../../src/index.ts';
import type { SeededRandom, SimCluster } from '../../../src/testing/index.ts';
import { idOf } from '../common.ts';

const CHILDREN = ['permanent', 'transient', 'temporary'] as const;

/** Checks that supervisors restart the right children. Each node has a supervisor, whose children are killed at random. */
export class SupervisorWorkload {
  readonly #random: SeededRandom;
  readonly #starts = new Map<string, number>();
  #isOver = false;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  start(node: Node): void {
    const id = idOf(node);
    const Child = actor('child', (_self, kind: string) => {
      this.#starts.set(`${id} ${kind}`, (this.#starts.get(`${id} ${kind}`) ?? 0) + 1);
      return { kind: () => kind };
    });
    const random = this.#random.fork(id);
    const strategy = random.chance(0.5) ? 'one_for_one' : 'one_for_all';
    const Family = supervisor('family', { strategy, intensity: 1_000, period: 1_000 }, () =>
      CHILDREN.map((kind) => child(Child, [kind], { id: kind, restart: kind, name: `child_${kind}` })),
    );
    node.spawn(Family, [], { name: 'family' });
    node.spawn(async (self) => {
      for (;;) {
        self.sendAfter(random.between(500, 4_000), 'kill');
        await self.receive();
        if (this.#isOver) return;
        const victim = node.whereis(`child_${CHILDREN[random.between(0, CHILDREN.length - 1)]!}`);
        if (victim !== undefined) self.exit(victim, random.chance(0.5) ? 'kill' : 'crash');
      }
    });
  }

  finish(): void {
    this.#isOver = true;
  }

  check(cluster: SimCluster): void {
    for (const node of cluster.nodes()) {
      const id = idOf(node);
      if (node.whereis('family') === undefined) throw new Error(`the supervisor of ${id} has ended`);
      for (const kind of ['permanent', 'transient'])
        if (node.whereis(`child_${kind}`) === undefined)
          throw new Error(`the ${kind} child of ${id} was not restarted`);
      const temporary = this.#starts.get(`${id} temporary`) ?? 0;
      if (temporary > 1) throw new Error(`the temporary child of ${id} was started ${temporary} times`);
    }
  }
}
