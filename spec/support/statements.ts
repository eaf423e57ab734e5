import { createServer } from 'node:net';

/** Answers each statement like PostgreSQL, and saves nothing. */
export function serveStatements(): void {
  const message = (type: string, body: Buffer | string = '') => {
    const head = Buffer.alloc(5, type);
    head.writeInt32BE(Buffer.byteLength(body) + 4, 1);
    return Buffer.concat([head, Buffer.from(body)]);
  };
  const ready = message('Z', 'I');
  const answers: Record<string, Buffer> = {
    P: message('1'),
    B: message('2'),
    D: message('n'),
    E: message('C', 'INSERT 0 1\0'),
    S: ready,
  };
  createServer((socket) => {
    let isOpen = false;
    let rest = Buffer.alloc(0);
    socket.on('error', () => {});
    socket.on('data', (chunk) => {
      rest = Buffer.concat([rest, chunk]);
      // The first message has no type.
      for (let start = isOpen ? 1 : 0; rest.length >= start + 4; start = 1) {
        const end = start + rest.readInt32BE(start);
        if (rest.length < end) return;
        socket.write(isOpen ? (answers[String.fromCharCode(rest[0]!)] ?? '') : message('R', Buffer.alloc(4)));
        if (!isOpen) socket.write(ready);
        isOpen = true;
        rest = rest.subarray(end);
      }
    });
  }).listen(5432);
}
