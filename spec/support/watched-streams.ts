import type { Stream, Streams } from '../../src/core/platform/streams.ts';

/** Calls `heard` for each received chunk, before the node gets it. While `isHeld` returns true, the node cannot resume a stream. */
export function watchedStreams(
  streams: Streams,
  heard: (bytes: number, stream: Stream) => void,
  isHeld: () => boolean = () => false,
): Streams {
  const watch = (stream: Stream): Stream =>
    new Proxy(stream, {
      get(target, key) {
        if (key === 'start')
          return (handlers: Parameters<Stream['start']>[0]) =>
            target.start({
              ...handlers,
              data: (chunk, isOwn) => {
                heard(chunk.length, stream);
                handlers.data(chunk, isOwn);
              },
            });
        if (key === 'resume') return () => void (isHeld() || target.resume());
        const value = Reflect.get(target, key, target) as unknown;
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  return {
    ...streams,
    // Another program cannot get a stream that is watched here.
    startSuccessor: undefined,
    listen: (options, onStream) => streams.listen(options, (stream) => onStream(watch(stream))),
    connect: async (options) => watch(await streams.connect(options)),
  };
}
