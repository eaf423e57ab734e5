import { encodeRequest } from '../../src/core/epmd/messages.ts';
import { platformEnv } from '../../src/core/platform/node/index.ts';

/**
 * Registers a node that knows only version 5 of the handshake, like the nodes of OTP 22 and earlier. Returns a function that unregisters
 * it.
 */
export async function registerOld(epmdPort: number, alive: string, port: number): Promise<() => void> {
  const stream = await platformEnv().streams.connect({ host: '127.0.0.1', port: epmdPort });
  await new Promise<void>((resolve, reject) => {
    stream.start({
      data: () => resolve(),
      closed: () => reject(new Error('the port mapper closed the connection')),
    });
    stream.write(
      encodeRequest({
        type: 'ALIVE2_REQ',
        registration: {
          name: alive,
          port,
          nodeType: 77,
          protocol: 0,
          highestVersion: 5,
          lowestVersion: 5,
          extra: new Uint8Array(0),
        },
      }),
    );
  });
  return () => stream.destroy();
}
