/** The rooms of the chat. For each room, one process runs somewhere in the cluster. */
import { entity } from 'beamish';

export const Room = entity('room', { state: {} }, (self, room) => {
  const messages = self.feed<{ name: string; text: string }>('messages', { paged: true, keep: Infinity });
  const people = self.presence<string>();
  self.onStop((reason) => console.log(`Room ${room} stops here: ${reason}`));
  console.log(`Room ${room} runs here.`);
  return {
    say: (text: string) => {
      messages.push({ name: String(self.context.user), text });
    },
    history: (before?: string) => messages.read({ before, limit: 30 }),
    messages: (after?: string) => messages.since(after),
    people: () => people.enter(String(self.context.user)),
  };
});
