import { describe, expect, it } from 'vitest';
import {
  type AnyActorLogic,
  type AnyActorRef,
  assign,
  createActor,
  createMachine,
  fromCallback,
  fromPromise,
  raise,
  sendTo,
  setup,
  spawnChild,
  stopChild,
} from 'xstate';
import { actorRef, entity, memory, type Storage, statechart } from '../../../src/index.ts';
import { naming } from '../../support/messages.ts';
import { useCluster } from '../../support/simulated.ts';

const A = 'a@a.sim';

const cluster = useCluster({ seed: 5 });

/** Runs the statechart `box/1` until the node stops. The next node continues with its state. */
async function run(logic: AnyActorLogic, storage: Storage | undefined, ...events: { type: string }[]) {
  const Box = entity('box', statechart('box', logic), storage && { storage });
  const node = await cluster.start(A, { entities: [Box] });
  for (const event of events) await cluster.run(node.call(Box('1'), 'send', event as never));
  const { context } = (await cluster.run(node.call(Box('1'), 'snapshot'))) as unknown as { context: never };
  await cluster.stopAll();
  return context;
}

describe('the state of a statechart cannot be saved', () => {
  const child = createMachine({});
  const inline = naming('inline child', 'setup({ actors })');
  const reference = naming('actorRef()', 'name or key');
  const circular: unknown[] = [];
  circular.push(circular);

  it.each([
    [
      'a spawned machine',
      assign({ value: ({ spawn }) => spawn(child, { id: 'kid' }) }),
      inline,
      'children.kid',
    ],
    [
      'a spawned callback',
      spawnChild(
        fromCallback(() => {}),
        { id: 'kid' },
      ),
      inline,
      'children.kid',
    ],
    ['an actorRef()', assign({ value: () => [{ to: actorRef('x') }] }), reference, 'context.value[0].to'],
    [
      'an actorRef() in a map',
      assign({ value: () => new Map([['x', actorRef('x')]]) }),
      reference,
      'context.value.x',
    ],
    [
      'an actorRef() in a delayed event',
      raise({ type: 'later', to: actorRef('x') } as never, { delay: 9 }),
      reference,
      'event.to',
    ],
    ['a circular value', assign({ value: () => circular }), 'the context contains itself', 'context'],
  ])('with %s, and the error says what to do', async (_title, action, text, path) => {
    const machine = createMachine({
      context: { value: 'first' },
      on: { change: { actions: action as never } },
    });
    const storage = memory();
    const failing = run(machine, storage, { type: 'change' });
    await expect(failing).rejects.toThrow(naming('box/1', 'cannot be saved'));
    await expect(failing).rejects.toThrow(text);
    await expect(failing).rejects.toThrow(`(at ${path})`);
    await cluster.stopAll();
    expect(await run(machine, storage)).toEqual({ value: 'first' });
  });
});

describe('a restored statechart', () => {
  type Event = {
    type: 'join' | 'poke' | 'poked' | 'wait' | 'waited';
    name: string;
    id?: string;
    to?: AnyActorRef;
  };
  type Input = { name: string; to: AnyActorRef };

  const player = setup({ types: {} as { context: Input; input: Input } }).createMachine({
    context: ({ input }) => input,
    on: {
      poke: {
        actions: sendTo(
          ({ context }) => context.to,
          ({ context }) => ({ type: 'poked', name: context.name }),
        ),
      },
    },
  });
  const reporter = fromPromise(async ({ input: { name, to } }: { input: Input }) => {
    to.send({ type: 'poked', name });
    await new Promise(() => {});
  });
  const gameOf = (actors: { player: typeof player; reporter: typeof reporter }) =>
    setup({
      types: {} as { context: { players: Map<string, AnyActorRef>; got: string[] }; events: Event },
      actors,
    }).createMachine({
      context: { players: new Map(), got: [] },
      on: {
        join: {
          actions: assign(({ context, event: { name, id }, self, spawn }) => {
            const logic = name === 'reporter' ? 'reporter' : 'player';
            const ref = spawn(logic, { ...(id !== undefined && { id }), input: { name, to: self } });
            return { players: new Map([...context.players, [name, ref]]) };
          }),
        },
        poke: { actions: sendTo(({ context, event }) => context.players.get(event.name)!, { type: 'poke' }) },
        poked: { actions: assign({ got: ({ context, event }) => [...context.got, event.name] }) },
        wait: {
          actions: raise(({ context }) => ({ type: 'waited', name: 'x', to: context.players.get('ada')! }), {
            delay: 60_000,
          }),
        },
        waited: { actions: sendTo(({ event }) => event.to!, { type: 'poke' }) },
      },
    });
  const game = gameOf({ player, reporter });
  const join = (name: string, id?: string) => ({ type: 'join', name, id });
  const poke = (name: string) => ({ type: 'poke', name });

  it('has all references: to children in a map, and to the parent in a context and in an input', async () => {
    const storage = memory();
    await run(game, storage, join('ada'), join('reporter'));
    expect(await run(game, storage, poke('ada'))).toMatchObject({ got: ['reporter', 'reporter', 'ada'] });
  });

  it('has the references in its delayed events', async () => {
    const storage = memory();
    await run(game, storage, join('ada'), { type: 'wait' });
    await cluster.advance(60_000);
    expect(await run(game, storage)).toMatchObject({ got: ['ada'] });
  });

  it('keeps its children when it gets new ones', async () => {
    const storage = memory();
    // XState numbers actors without an id. In the second run, it gives the number `next + 12` to the new child, as it might in a new program.
    const next = Number(createActor(game).sessionId.slice('x:'.length)) + 1;
    const old = Array.from({ length: 5 }, (_, i) => `x:${next + 10 + i}`);
    await run(game, storage, ...old.map((id) => join(id, id)));
    await run(game, storage, join('new'));
    const names = [...old, 'new'];
    expect(await run(game, storage, ...names.map(poke))).toMatchObject({ got: names });
  });

  const working = (config: object, actors: object = { worker: fromCallback(() => {}) }) =>
    setup({ actors: actors as never }).createMachine({ context: { loaded: true }, ...config } as never);
  const invoke = { id: 'main', src: 'worker' };
  const spawning = (...first: unknown[]) => ({
    on: { go: { actions: [...first, spawnChild('worker', { id: 'spare' })] } },
  });
  const replacing = working({ invoke, ...spawning(stopChild('main')) });

  it.each([
    ['it has replaced an invoked child by a spawned one', replacing, replacing],
    ['a deploy invokes logic that it has spawned', working(spawning()), working({ invoke, ...spawning() })],
    ['a deploy removes an invoke with an id, and its logic', working({ invoke }), working({}, {})],
  ])('loads if %s', async (_title, before, after) => {
    const storage = memory();
    await run(before, storage, { type: 'go' });
    expect(await run(after, storage)).toEqual({ loaded: true });
  });

  it('refuses to load without the logic of a child, and keeps that child', async () => {
    const storage = memory();
    await run(game, storage, join('ada', 'kid'));
    await expect(run(gameOf({ reporter } as never), storage, join('reporter'))).rejects.toThrow(
      naming('box/1 cannot be restored', '"kid"', '"player"', 'setup({ actors })', '`upgrade`'),
    );
    await cluster.stopAll();
    expect(await run(game, storage, poke('ada'))).toMatchObject({ got: ['ada'] });
  });
});
