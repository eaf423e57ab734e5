import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export type Sender = 'initiator' | 'acceptor';

/** A frame of the handshake without its length, or a record of TLS with its header. */
export interface Unit {
  readonly by: Sender;
  readonly kind: 'frame' | 'record';
  /** Counted for each connection, sender and kind. */
  readonly index: number;
  readonly bytes: Buffer;
}

/** The tags of `challenge_reply` and `challenge_ack`. */
const LAST_TAG = { initiator: 0x72, acceptor: 0x61 };

export const onWire = ({ kind, bytes }: Pick<Unit, 'kind' | 'bytes'>): Buffer =>
  kind === 'record' ? bytes : Buffer.concat([Buffer.of(bytes.length >> 8, bytes.length & 0xff), bytes]);

/** Stands between two nodes that encrypt, on loopback. A test decides what it passes on. */
export class Forwarder {
  readonly seen: Unit[] = [];
  pass: (unit: Unit, to: Socket) => unknown = (unit, to) => to.write(onWire(unit));
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer({ noDelay: true });

  static async start(port: number): Promise<Forwarder> {
    const forwarder = new Forwarder();
    forwarder.#server.on('connection', (near) => {
      const far = connect({ port, host: '127.0.0.1', noDelay: true });
      forwarder.#forward('initiator', near, far);
      forwarder.#forward('acceptor', far, near);
    });
    await once(forwarder.#server.listen(0, '127.0.0.1'), 'listening');
    return forwarder;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  #forward(by: Sender, from: Socket, to: Socket): void {
    let rest = Buffer.alloc(0);
    let kind: Unit['kind'] = 'frame';
    let index = 0;
    this.#sockets.add(from);
    from.on('error', () => {}).on('close', () => to.end());
    from.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      for (;;) {
        const head = kind === 'frame' ? 2 : 5;
        const end = rest.length < head ? Number.POSITIVE_INFINITY : head + rest.readUInt16BE(head - 2);
        if (rest.length < end) return;
        const unit: Unit = { by, kind, index: index++, bytes: rest.subarray(kind === 'frame' ? 2 : 0, end) };
        rest = rest.subarray(end);
        if (kind === 'frame' && unit.bytes[0] === LAST_TAG[by]) [kind, index] = ['record', 0];
        this.seen.push(unit);
        this.pass(unit, to);
      }
    });
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}
