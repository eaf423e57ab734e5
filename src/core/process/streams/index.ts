/**
 * Streams: the items that a method yields, for a caller on any node.
 *
 * When a method returns an async iterable, its actor starts a *producer* (`producer.ts`), a process that
 * takes the items. The answer to the call is a *handle* with the pid of the producer. So entities, pools and
 * Erlang nodes pass a stream on like any other answer. The node of the caller starts a *link* (`link.ts`), a
 * process that asks the producer for items. Both monitor each other.
 *
 * | From | Message | Meaning |
 * |---|---|---|
 * | actor | `{'$stream', Producer}` | the handle |
 * | actor | `{'$stream', Producer, Address, Position, Missed}` | the handle of a stream that resumes |
 * | actor | the same, and `topic` | the handle of a subscription. Each repeat of the call counts as missed |
 * | reader | `{more, Reader, Count}` | send that many more items. The first names the reader, also with 0 |
 * | reader | `{more, Reader, 0, positions}` | the first message of an Elixir reader that understands `at` |
 * | reader | `{more, Reader, 0, codes}` | even before that, if it wants a `ReplyError` as a `codedReply` |
 * | reader | `{more, Reader, 0, changes}` | the first, for a list of users: an item may be a `ListChange` |
 * | reader | `{from, Position}` | begin after this position. Sent before any item is asked for |
 * | reader | `{from, {resume, Position, First}}` | the same, if the method chose "only new events": see `floor.ts` |
 * | reader | `stop` | stop, as when the reader ends |
 * | producer | `{item, Producer, Value}` | an item |
 * | producer | `{item, Producer, Value, Position, Missed}` | an item of a stream that resumes |
 * | producer | `{at, Producer, Position, Missed}` | the answer to `from`. Later: items were skipped or lost |
 * | producer | `{done, Producer, Value}`, `{error, Producer, Reason}` | the last message |
 *
 * A stream that *resumes*, such as a feed, does not depend on one process. If its producer ends without a
 * last message, or its key has failed over from a silent node, the link repeats the call at `Address`, and
 * gives the new producer its position. That call has the option `isResume`, so that it commits nothing twice.
 *
 * Browsers on one node share the items of a feed or of a list of users: see `web/relay.ts`. Each keeps its
 * own link and producer, and asks them for nothing while a relay has its items.
 *
 * | From | Message | Meaning |
 * |---|---|---|
 * | actor | `{'$stream', Producer, Address, Position, Missed, Source}` | the handle of a shared feed |
 * | actor | the same, and `UserId` | the handle of a shared list of users |
 * | reader | `{more, Reader, 0, browser}` | the first message, if the stream resumes and is for browsers |
 * | producer | `{skipped, Producer, Position, Missed}` | for browsers, in place of an item that cannot be sent |
 * | reader | `share` | start a producer for a relay |
 * | producer | `{share, Producer, Handle}` | its handle |
 * | reader | `{pass, Number}` | a relay has given the events up to this one. For a list of users: enter it |
 * | producer | `{done, Producer, Value, Number}` | for browsers: a relay may give the events up to this one |
 */
export { Floor, numberOf, POSITION, RESUME } from './floor.ts';
export { Follower } from './follower.ts';
export { Link, type LinkedCall, type Sink } from './link.ts';
export { Producer, type ProducerOptions, runningStream } from './producer.ts';
export {
  isHandle,
  isStream,
  type ListChange,
  producerOf,
  RESUMES,
  type Resumable,
  type Shareable,
  type UsersChange,
} from './protocol.ts';
export { readerOf } from './reader.ts';
export { Selectable } from './selection.ts';
