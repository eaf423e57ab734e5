/** The rooms of the chat. For each room, one process runs somewhere in the cluster. */
import { entity, type FeedState, files, ReplyError } from 'beamish';

interface Message {
  /** The page chooses the id. If it does not know whether its message has arrived, it sends it again. */
  readonly id: string;
  readonly name: string;
  readonly text: string;
}

export const Room = entity(
  'room',
  (self, room, saved?: FeedState<Message>) => {
    const messages = self.feed(saved);
    const people = self.presence<string>();
    self.onSave(() => messages.state());
    self.onStop((reason) => console.log(`Room ${room} stops here: ${reason}`));
    console.log(`Room ${room} runs here.`);
    return {
      say: async (id: string, text: string) => {
        if (typeof id !== 'string' || typeof text !== 'string') throw new ReplyError('a message is a text');
        const isNew = !messages.state().events.some((message) => message.id === id);
        if (isNew) messages.push({ id, name: String(self.context.user), text });
        await self.save();
      },
      messages: () => messages.since(),
      people: () => people.enter(String(self.context.user)),
    };
  },
  { storage: files('messages') },
);
