import { EventEmitter } from 'node:events';

const circle = Object.create(null);
circle.self = circle;

const values = {
  circle: () => circle,
  map: () => new Map([['code', 5]]),
  getter: () => Object.defineProperty(new Error(), 'message', { get: () => missing }),
  response: () => new Response('a page', { status: 401, statusText: 'Unauthorized' }),
  all: () => new AggregateError([new Error('refused ::1'), new Error('refused 127.0.0.1')], ''),
  fetch: () => new TypeError('fetch failed', { cause: new AggregateError([new Error('refused ::1')], '') }),
};

export const throwValue = (kind) => {
  throw values[kind]();
};

/** Throws an error after this call has ended, so the error belongs to no call. */
export const throwLater = () => {
  setTimeout(() => {
    throw new Error('too late');
  });
};
export const emitLater = () => {
  setTimeout(() => new EventEmitter().emit('error', new Error('too late')));
};
