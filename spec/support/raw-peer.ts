import { connect, createServer, type Server, type Socket } from 'node:net';
import { Acceptor } from '../../src/core/wire/handshake/acceptor.ts';
import { DistFlag, type DistFlags, offeredFlags } from '../../src/core/wire/handshake/flags.ts';
import { Initiator } from '../../src/core/wire/handshake/initiator.ts';
import { Capability, type Extension, framed, NONCE_BYTES } from '../../src/core/wire/handshake/messages.ts';
import { encodeTerm } from '../../src/index.ts';

/** The usual flags, without distribution headers: a test can read and write frames without headers more easily. */
const PASS_THROUGH = offeredFlags(true) & ~(DistFlag.DIST_HDR_ATOM_CACHE | DistFlag.FRAGMENTS);

export const EXTENSION: Extension = {
  capabilities: Capability.MSGPACK,
  nonce: new Uint8Array(NONCE_BYTES).fill(7),
};

/** Returns a frame with a control message and its payload, in the form without a header of atoms. */
export function frame(...terms: readonly unknown[]): Uint8Array {
  const body = Buffer.concat([Buffer.from([112]), ...terms.map((term) => encodeTerm(term))]);
  const head = Buffer.alloc(4);
  head.writeUInt32BE(body.length);
  return Buffer.concat([head, body]);
}

/** A plain socket to a node. It sends exactly the bytes that a test passes. */
export class RawPeer {
  readonly socket: Socket;
  readonly closed: Promise<void>;
  received = 0;
  #chunks: Buffer[] = [];
  #wake: (() => void) | undefined;
  #isClosed = false;

  constructor(socket: Socket) {
    this.socket = socket;
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      this.received += chunk.length;
      this.#chunks.push(chunk);
      this.#wake?.();
    });
    this.closed = new Promise((resolve) =>
      socket.on('close', () => {
        this.#isClosed = true;
        this.#wake?.();
        resolve();
      }),
    );
  }

  static async dial(port: number): Promise<RawPeer> {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true });
    const peer = new RawPeer(socket);
    await new Promise<void>((resolve, reject) => {
      socket.once('connect', resolve);
      socket.once('error', reject);
    });
    return peer;
  }

  static async call(port: number, options: PeerOptions): Promise<RawPeer> {
    const peer = await RawPeer.dial(port);
    await peer.handshake(
      new Initiator({
        local: {
          name: options.name,
          creation: options.creation ?? 77,
          flags:
            (options.headers ? offeredFlags(options.visible !== true) : PASS_THROUGH) &
            ~(options.without ?? 0n),
          ...(options.beamish || options.capabilities !== undefined
            ? { extension: { ...EXTENSION, capabilities: options.capabilities ?? EXTENSION.capabilities } }
            : {}),
        },
        peer: options.to,
        cookieFor: () => options.cookie,
        challenge: 1,
      }),
    );
    return peer;
  }

  async handshake(machine: Initiator | Acceptor): Promise<void> {
    const queue = [...machine.start()];
    for (;;) {
      for (let action = queue.shift(); action !== undefined; action = queue.shift()) {
        if (action.type === 'send') this.socket.write(framed(action.body));
        else if (action.type === 'up') return;
        else if (action.type === 'close') throw action.error;
        else if (action.type === 'ask')
          queue.push(
            ...(machine instanceof Acceptor
              ? machine.step({ type: 'decide', status: 'ok' })
              : machine.step({ type: 'decide', wanted: true })),
          );
      }
      const body = await this.frame(2);
      queue.push(
        ...(body === undefined ? machine.step({ type: 'closed' }) : machine.step({ type: 'frame', body })),
      );
    }
  }

  /** Returns undefined if the stream has ended. */
  async frame(prefixBytes: 2 | 4): Promise<Buffer | undefined> {
    for (;;) {
      const all = Buffer.concat(this.#chunks);
      if (all.length >= prefixBytes) {
        const end = prefixBytes + all.readUIntBE(0, prefixBytes);
        if (all.length >= end) {
          this.#chunks = [all.subarray(end)];
          return all.subarray(prefixBytes, end);
        }
      }
      this.#chunks = [all];
      if (this.#isClosed) return undefined;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  write(bytes: Uint8Array | string): void {
    this.socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'hex') : bytes);
  }

  /** Stops reading, so that the bytes of the node stay unsent. */
  deafen(): void {
    this.socket.pause();
  }

  listen(): void {
    this.socket.resume();
  }

  close(): void {
    this.socket.destroy();
  }
}

export interface PeerOptions {
  readonly name: string;
  readonly to: string;
  readonly cookie: string;
  /** The peer offers the same flags as a Beamish node, so frames have a distribution header. */
  readonly headers?: boolean;
  /** The peer says that it is a Beamish node. By default it behaves like an Erlang node. */
  readonly beamish?: boolean;
  /** The peer says that it is a Beamish node with these capabilities. */
  readonly capabilities?: number;
  /** The peer is a visible node. Needs `headers`. */
  readonly visible?: boolean;
  readonly creation?: number;
  readonly without?: DistFlags;
}

export class RawListener {
  readonly port: number;
  readonly #server: Server;
  readonly #calls: RawPeer[] = [];
  #wake: (() => void) | undefined;

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.port = port;
  }

  static async open(): Promise<RawListener> {
    const server = createServer({ noDelay: true });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const address = server.address();
    if (address === null || typeof address === 'string') throw new Error('no port was given');
    const listener = new RawListener(server, address.port);
    server.on('connection', (socket) => {
      listener.#calls.push(new RawPeer(socket));
      listener.#wake?.();
    });
    return listener;
  }

  async call(): Promise<RawPeer> {
    for (;;) {
      const peer = this.#calls.shift();
      if (peer !== undefined) return peer;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  close(): void {
    this.#server.close();
  }
}
