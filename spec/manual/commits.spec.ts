/** Runs the manual's fragments about commits. */
import { AsyncResource } from 'node:async_hooks';
import { EventEmitter, on } from 'node:events';
import { expect, it } from 'vitest';
import { entity, topic } from '../../src/index.ts';
import { runFragment } from './pages.ts';
import { simulate } from './simulation.ts';

it('self.save() keeps a change although the method throws', async () => {
  const Card = entity('card', { state: { pin: 1234, failures: 0 } }, (self) => ({
    ...runFragment('unlock(pin)', { self }),
    failures: () => self.state.failures,
  }));
  const { cluster, node } = await simulate({ entities: [Card] });
  const card = node.client(Card('ada'));

  await expect(cluster.run(card.unlock(1))).rejects.toThrow('wrong PIN');

  expect(await cluster.run(card.failures())).toBe(1);
});

it('nobody hears of a refused payment', async () => {
  const Payments = topic('payments');
  const Account = entity('account', { state: { balance: 20 } }, (self) =>
    runFragment('self.publish(Payments', { self, Payments }),
  );
  const { cluster, node } = await simulate({ entities: [Account] });
  const heard = node.subscribe(Payments).next();
  const ada = node.client(Account('ada'));

  await expect(cluster.run(ada.pay(50))).rejects.toThrow('not enough money');
  await cluster.run(ada.pay(5));

  expect((await cluster.run(heard)).value).toBe(5);
});

it('a change is stored before the call that reports it', async () => {
  let stored: unknown;
  const Customer = entity('customer', { state: {} }, (self) => ({
    async notify(_text) {
      stored = await self.entityStates(Order);
    },
  }));
  const Order = entity('order', { state: { status: 'new' } }, (self) =>
    runFragment("Customer('ada')).notify(", { self, Customer }),
  );
  const { cluster, node } = await simulate({ entities: [Customer, Order] });

  await cluster.run(node.client(Order('1')).ship());

  expect(stored).toMatchObject([{ state: { status: 'shipped' } }]);
});

it('a listener stores its change with self.commit()', async () => {
  const socket = new EventEmitter();
  const Room = entity('room', { state: { messages: [] } }, (self) => {
    runFragment("socket.on('message'", { self, socket });
    return { open: () => true };
  });
  const { cluster, node } = await simulate({ entities: [Room] });
  await cluster.run(node.client(Room('tea')).open());

  socket.emit('message', 'hello');
  await cluster.advance(100);

  expect(await cluster.run(node.entityStates(Room))).toMatchObject([{ state: { messages: ['hello'] } }]);
});

it('a bound callback belongs to the handler that awaits it', async () => {
  const jobs = new EventEmitter();
  const queue = { add: (job) => new Promise((resolve) => jobs.emit('job', () => resolve(job()))) };
  const Account = entity('account', { state: { balance: 100 } }, (self) => {
    // A running step works off the queue, so an unbound job would count as part of that step.
    const worker = self.task('worker', ({ step }) =>
      step('work', async () => {
        for await (const [job] of on(jobs, 'job')) job();
      }),
    );
    return {
      open: () => worker.start(),
      ...runFragment('AsyncResource.bind(', { self, queue, AsyncResource }),
    };
  });
  const { cluster, node } = await simulate({ entities: [Account] });
  const ada = node.client(Account('ada'));
  await cluster.run(ada.open());
  await cluster.until(() => jobs.listenerCount('job') === 1, { withinMs: 5_000 });

  await cluster.run(ada.withdraw(30));

  expect(await cluster.run(node.entityStates(Account))).toMatchObject([{ state: { balance: 70 } }]);
});
