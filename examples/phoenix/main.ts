/**
 * Elixir programs use Phoenix.PubSub to send a message to all subscribers of a topic, on all nodes. Here a Beamish node
 * subscribes and sends, too. The example needs Elixir, but not Phoenix.
 *
 *   node --import tsx examples/phoenix/main.ts
 *
 * It prints:
 *
 *   nodes of the PubSub: phoenix@127.0.0.1, typescript@127.0.0.1
 *   phoenix@127.0.0.1 answers: HELLO
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import { type Atom, atom, phoenixPubSub, startNode, type Tuple, tuple } from 'beamish';

const node = await startNode({ name: 'typescript@127.0.0.1', hidden: false });
const pubsub = phoenixPubSub(node, 'MyApp.PubSub');

// This script takes the place of your Phoenix application.
const script = fileURLToPath(new URL('./my_app.exs', import.meta.url));
const elixir = spawn('elixir', ['--name', 'phoenix@127.0.0.1', script, node.name], { stdio: 'inherit' });
const closed = once(elixir, 'close').catch(() => console.log('elixir is not installed'));

const unsubscribe = pubsub.subscribe('room:lobby', (message) => {
  const [kind, from, text] = (message as Tuple<[Atom, Atom, string]>).elements;
  if (kind !== atom('answer')) return;
  console.log(`${from.name} answers: ${text}`);
  unsubscribe();
  pubsub.broadcast('room:lobby', atom('stop'));
});
node.groups.scope('Elixir.Phoenix.PubSub').on('join', () => {
  if (pubsub.nodes().length < 2) return;
  console.log(`nodes of the PubSub: ${pubsub.nodes().sort().join(', ')}`);
  pubsub.broadcast('room:lobby', tuple(atom('question'), 'hello'));
});

await closed;
await node.stop();
