/** Runs the manual's fragment about React with a real node. The component renders nothing, so it needs no DOM. */
import { createElement } from 'react';
import { createRoot } from 'react-dom/client';
import { renderToString } from 'react-dom/server';
import { expect, it, onTestFinished, vi } from 'vitest';
import { allClients } from '../../src/bridges/browser/status.ts';
import { useFeed } from '../../src/bridges/react/index.ts';
import { entity, memory } from '../../src/index.ts';
import { Nodes } from '../support/nodes.ts';
import { runFragment } from './pages.ts';

const Room = entity('room', { state: {} }, (self) => {
  const messages = self.feed<string>('messages');
  return {
    say: (text: string) => void messages.push(text),
    messages: (after?: string) => messages.since(after),
    history: () => messages.read({ limit: 100 }),
  };
});

it('the hook renders the history on the server, and then adds only later messages', async () => {
  const nodes = await Nodes.open();
  onTestFinished(() => nodes.close());
  const node = await nodes.start({ entities: [Room], storage: memory() });
  const id = 'tea';
  const user = 'ada';
  const room = node.client(Room(id));
  await room.say('one');
  const first = await room.history();
  await room.say('two');

  // Stands in for a browser's client, whose calls are streams at once.
  const live = { room: (_id: string) => ({ messages: (after?: string) => streams.get(after) }) };
  const position = first.at(-1)!.position;
  const streams = new Map([[position as string | undefined, await room.messages(position)]]);
  let shown: readonly unknown[] = [];
  const Chat = () => {
    shown = runFragment('useFeed(', { useFeed, live, id, first, user }).events;
    return null;
  };
  // Other specs of this process may have connected as another user.
  Object.assign(allClients(), { mark: undefined, isAway: false });
  renderToString(createElement(Chat));
  expect(shown).toEqual(['one']);

  vi.stubGlobal('window', { HTMLIFrameElement: class {} });
  const ownerDocument = { addEventListener: () => {} };
  const root = createRoot({ ...ownerDocument, ownerDocument, nodeType: 1, tagName: 'div' });
  onTestFinished(async () => {
    root.unmount();
    // React may have scheduled work that reads `window`.
    await new Promise(setImmediate);
    vi.unstubAllGlobals();
  });
  root.render(createElement(Chat));
  await expect.poll(() => shown).toEqual(['one', 'two']);
});
