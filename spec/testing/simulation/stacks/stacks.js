/**
 * How to start each app, and how to use it. The apps themselves know nothing of the simulator.
 *
 * `at(name)` gives the `host:port` of a program, and `listen(name)` its variables HOST and PORT.
 * `ask` throws an AssertionError for a wrong answer, and another error if it gets none.
 * `kept` checks that the app still has what it has confirmed to `ask`.
 */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const PATIENCE_MS = 10_000;
/** For apps that exit if they cannot prepare their tables. `simulated.js` allows no exit of an app that has listened. */
const restartAfterMs = 5_000;

async function request(url, body) {
  const response = await fetch(`http://${url}`, {
    signal: AbortSignal.timeout(PATIENCE_MS),
    ...(body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }),
  });
  const text = await response.text();
  if (response.status >= 500) throw new Error(`${url} answers ${response.status}: ${text}`);
  return { status: response.status, text };
}

const json = async (url, body) => JSON.parse((await request(url, body)).text);

/** Resolves with the arguments of the event. */
const next = (emitter, event) =>
  new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`no event "${event}"`)), PATIENCE_MS);
    emitter.once(event, (...args) => {
      clearTimeout(timer);
      resolve(args);
    });
  });

const notes = {
  async ask(at, title) {
    assert.equal((await json(`${at('app')}/notes`, { title })).title, title);
  },
  async kept(at, titles) {
    const saved = (await json(`${at('app')}/notes`)).map((note) => note.title);
    for (const title of titles) assert.ok(saved.includes(title), `the note ${title} is lost`);
  },
};

async function chat(server) {
  const { io } = await import('socket.io-client');
  return {
    sql: readFileSync('socket.io/tables.sql', 'utf8'),
    programs: ({ listen, DATABASE_URL }) => ({
      a: [server, { env: { ...listen('a'), DATABASE_URL } }],
      b: [server, { env: { ...listen('b'), DATABASE_URL } }],
    }),
    async ask(at, name) {
      const sockets = ['a', 'b'].map((one) => io(`http://${at(one)}`, { forceNew: true }));
      try {
        await Promise.all(sockets.map((socket) => next(socket, 'connect')));
        sockets[0].emit('say', name);
        // A word of an earlier call may come late.
        for (let said; said !== name;) [said] = await next(sockets[1], 'said');
      } finally {
        for (const socket of sockets) socket.close();
      }
    },
  };
}

export const STACKS = {
  nest: () => ({
    programs: ({ listen }) => ({ app: ['nest/src/main.ts', { env: listen('app') }] }),
    async ask(at) {
      assert.equal((await request(at('app'))).text, 'Hello World!');
      assert.equal((await request(`${at('app')}/nothing`)).status, 404);
    },
  }),

  express: () => ({
    sql: '',
    programs: ({ listen, DATABASE_URL }) => ({
      app: ['express/app.js', { env: { ...listen('app'), DATABASE_URL }, files: 'express', restartAfterMs }],
    }),
    async ask(at, name) {
      assert.equal((await request(`${at('app')}/users`, { name, password: 'right' })).status, 201);
      assert.equal((await request(`${at('app')}/login`, { name, password: 'wrong' })).status, 401);
    },
    async kept(at, names) {
      for (const name of names)
        assert.deepEqual(await json(`${at('app')}/login`, { name, password: 'right' }), { name });
    },
  }),

  fastify: () => ({
    // `fetch` keeps a connection to a machine that has crashed for Fastify's 72 seconds of keep-alive.
    recoverMs: 90_000,
    programs: ({ listen }) => ({ app: ['fastify/server.js', { env: listen('app') }] }),
    async ask(at, name) {
      const url = `${at('app')}/greetings`;
      assert.deepEqual(await json(url, { name }), { text: `Hello, ${name}` });
      assert.equal((await request(url, {})).status, 400);
      assert.equal((await request(url, { name: 'nobody' })).status, 404);
    },
  }),

  next: () => ({
    programs({ listen }) {
      const { HOST: HOSTNAME, PORT } = listen('app');
      return { app: ['next/.next/standalone/next/server.js', { env: { HOSTNAME, PORT } }] };
    },
    async ask(at, name) {
      assert.match((await request(at('app'))).text, /<h1>Welcome</);
      assert.match((await request(`${at('app')}/greetings/${name}`)).text, new RegExp(`<h1>Hello, ${name}<`));
      assert.deepEqual(await json(`${at('app')}/api/greetings`, { name }), { text: `Hello, ${name}` });
    },
  }),

  drizzle: () => ({
    sql: '',
    programs: ({ listen, DATABASE_URL }) => ({
      app: [
        'drizzle/src/index.ts',
        { env: { ...listen('app'), DATABASE_URL }, files: 'drizzle', restartAfterMs },
      ],
    }),
    ...notes,
  }),

  prisma: () => ({
    sql: readFileSync('prisma/prisma/tables.sql', 'utf8'),
    programs: ({ listen, DATABASE_URL }) => ({
      app: ['prisma/src/index.ts', { env: { ...listen('app'), DATABASE_URL } }],
    }),
    ...notes,
  }),

  apollo: () => ({
    programs: ({ listen }) => ({ app: ['apollo/index.js', { env: listen('app') }] }),
    async ask(at, name) {
      const query = 'query ($name: String!) { greeting(name: $name) { text } }';
      const { data } = await json(at('app'), { query, variables: { name } });
      assert.deepEqual(data, { greeting: { text: `Hello, ${name}` } });
    },
  }),

  grpc: () => ({
    programs: ({ listen, at }) => ({
      greeter: ['grpc/server.js', { env: listen('greeter') }],
      gateway: ['grpc/gateway.js', { env: { ...listen('gateway'), GREETER: at('greeter') } }],
    }),
    async ask(at, name) {
      const answer = await json(`${at('gateway')}/greetings/${name}`);
      assert.deepEqual(answer, { text: `Hello, ${name}`, letters: [...name] });
    },
  }),

  'socket.io': () => chat('socket.io/server.js'),
  'socket.io-guide': () => chat('socket.io/as-in-the-guide.js'),

  async mqtt() {
    const { default: mqtt } = await import('mqtt');
    return {
      // An idle client notices a dead broker only by its keepalive, after 90 seconds.
      recoverMs: 150_000,
      programs: ({ listen, at }) => ({
        broker: ['mqtt/broker.js', { env: listen('broker') }],
        greeter: ['mqtt/greeter.js', { env: { BROKER_URL: `mqtt://${at('broker')}` } }],
      }),
      async ask(at, name) {
        const client = mqtt.connect(`mqtt://${at('broker')}`).on('error', () => {});
        try {
          client.subscribe(`greetings/${name}`, () => client.publish('names', name, { qos: 1 }));
          const [, text] = await next(client, 'message');
          assert.equal(String(text), `Hello, ${name}`);
        } finally {
          client.end(true);
        }
      },
    };
  },
};
