import { once } from 'node:events';

export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/** Returns the code of the error that `fn` throws or rejects with. */
export async function codeOf(fn) {
  try {
    await fn();
    return 'no error';
  } catch (error) {
    return typeof error.code === 'string' ? error.code : error.name;
  }
}

/** Returns the port. */
export async function listen(server) {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

/** Returns the first `count` values that `fn` passes to its argument, in their order. */
export const collect = (count, fn) =>
  new Promise((resolve) => {
    const seen = [];
    fn((value) => {
      if (seen.push(value) === count) resolve([...seen]);
    });
  });

/** Gives each program a time limit of a minute. Virtual time must not run ahead of what it waits for. */
export const inTime = (programs) =>
  Object.fromEntries(
    Object.entries(programs).map(([name, program]) => [
      name,
      () =>
        new Promise((resolve, reject) => {
          const limit = setTimeout(resolve, 60_000, 'too late');
          Promise.resolve(program())
            .then(resolve, reject)
            .finally(() => clearTimeout(limit));
        }),
    ]),
  );
