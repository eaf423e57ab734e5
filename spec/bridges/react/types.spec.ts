import { expectTypeOf, it } from 'vitest';
import { connect, type LiveErrorCode, type LiveStatus } from '../../../src/bridges/browser/index.ts';
import { useFeed, useLatest, usePresence, useStatus, useStream } from '../../../src/bridges/react/index.ts';
import { entity } from '../../../src/index.ts';

const Room = entity('room', { state: { count: 0 } }, (self) => ({
  add: () => ++self.state.count,
  count: () => self.latest((state) => state.count),
  messages: () => self.feed<string>('messages').since(),
  after: (position?: string) => self.feed<string>('messages').since(position),
  history: () => self.feed<string>('messages').read(),
  people: () => self.presence<{ name: string }>().enter({ name: 'Ada' }),
  async *words() {
    yield 'tea';
  },
}));

it('the hooks have the types of the methods', () => {
  const live = connect<{ room: typeof Room }>('/live');
  const room = live.room('tea');
  const Component = ({ id, first }: { id?: string; first: Awaited<ReturnType<typeof room.history>> }) => {
    const { value, error } = useLatest(() => id && live.room(id).count(), [id]);
    expectTypeOf(value).toEqualTypeOf<number | undefined>();
    expectTypeOf(error?.code).toEqualTypeOf<LiveErrorCode | undefined>();
    expectTypeOf(useFeed(() => room.messages(), [], { keep: 5 }).events).toEqualTypeOf<readonly string[]>();
    expectTypeOf(usePresence(() => room.people(), []).users[0]!.name).toEqualTypeOf<string>();
    const sum = useStream(() => room.words(), [], { reduce: (sum, word) => sum + word.length, initial: 0 });
    expectTypeOf(sum.value).toEqualTypeOf<number>();
    expectTypeOf(useStatus(live)).toEqualTypeOf<LiveStatus>();
    expectTypeOf(useFeed((at) => room.after(at), [], { first }).events).toEqualTypeOf<readonly string[]>();
    // A later key has no first value.
    expectTypeOf(useLatest(() => room.count(), [], { first: 0 }).value).toEqualTypeOf<number | undefined>();
    // @ts-expect-error: the events have no positions
    useFeed((at) => room.after(at), [], { first: ['tea'] });
    // @ts-expect-error: the count is no string
    useLatest(() => room.count(), [], { first: 'tea' });
    // @ts-expect-error: `add` is no stream
    useLatest(() => room.add(), []);
  };
  expectTypeOf(Component).toBeFunction();
});
