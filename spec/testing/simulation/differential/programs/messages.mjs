import { once } from 'node:events';
import { receiveMessageOnPort } from 'node:worker_threads';
import { codeOf, collect, inTime } from '../tools.mjs';

export const programs = inTime({
  'messages arrive in order, as copies': () =>
    collect(3, (see) => {
      const { port1, port2 } = new MessageChannel();
      const value = { n: 1 };
      port2.on('message', see);
      for (; value.n <= 3; value.n++) port1.postMessage(value);
    }),
  'a message waits for a listener': () =>
    new Promise((resolve) => {
      const { port1, port2 } = new MessageChannel();
      port1.postMessage('tea');
      setTimeout(() => {
        port2.onmessage = ({ data }) => resolve(data);
      }, 2);
    }),
  'two ports talk for a while': () =>
    new Promise((resolve) => {
      const { port1, port2 } = new MessageChannel();
      port1.on('message', (n) => (n > 50 ? resolve(n) : port1.postMessage(n + 1)));
      port2.on('message', (n) => port2.postMessage(n + 1));
      port1.postMessage(0);
    }),
  async 'closing a port closes its peer'() {
    const { port1, port2 } = new MessageChannel();
    const closed = Promise.all([once(port1, 'close'), once(port2, 'close')]);
    port1.close();
    return (await closed).length;
  },
  async 'a message is taken at once, or refused'() {
    const { port1, port2 } = new MessageChannel();
    const bytes = new ArrayBuffer(8);
    port1.postMessage(bytes, [bytes]);
    return [
      bytes.byteLength,
      receiveMessageOnPort(port2).message.byteLength,
      await codeOf(() => port1.postMessage(() => {})),
    ];
  },
  async 'a broadcast reaches another channel'() {
    const [from, to] = [new BroadcastChannel('tea'), new BroadcastChannel('tea')];
    from.postMessage('green');
    const [{ data }] = await once(to, 'message');
    from.close();
    to.close();
    return data;
  },
});
