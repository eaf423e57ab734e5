/** Messages of PostgreSQL's protocol, version 3.0. A message is a buffer with its type and its length. */

export const HEADER_BYTES = 5;

export const typeOf = (message: Buffer): string => String.fromCharCode(message[0]!);

export function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeInt32BE(value);
  return bytes;
}

/** Each string gets a zero byte at its end. */
export function message(type: string, ...fields: readonly (string | Buffer)[]): Buffer {
  const body = fields.map((field) => (typeof field === 'string' ? Buffer.from(`${field}\0`) : field));
  const length = body.reduce((sum, { length }) => sum + length, 4);
  return Buffer.concat([Buffer.from(type), int32(length), ...body]);
}

export const SYNC = message('S');

export const readyForQuery = (status: string): Buffer => message('Z', Buffer.from(status));

export const errorResponse = (code: string, text: string, severity = 'ERROR'): Buffer =>
  message('E', `S${severity}`, `V${severity}`, `C${code}`, `M${text}`, '');

/** Returns the first `count` strings, from the byte `at`. */
export function stringsOf(message: Buffer, count: number, at = HEADER_BYTES): string[] {
  const strings: string[] = [];
  while (strings.length < count) {
    const end = message.indexOf(0, at);
    strings.push(end < 0 ? '' : message.toString('utf8', at, end));
    if (end >= 0) at = end + 1;
  }
  return strings;
}

/** Returns a field of an ErrorResponse, such as `C` for the code. */
export function fieldOf(error: Buffer, field: string): string | undefined {
  const fields = error.toString('utf8', HEADER_BYTES).split('\0');
  return fields.find((one) => one.startsWith(field))?.slice(1);
}

/** Reads a count and as many values, as in DataRow and Bind. It stops at the end of a malformed message. */
export function valuesOf(message: Buffer, at = HEADER_BYTES): (string | null)[] {
  const values: (string | null)[] = [];
  const count = at + 2 <= message.length ? message.readUInt16BE(at) : 0;
  for (at += 2; values.length < count && at + 4 <= message.length;) {
    const length = message.readInt32BE(at);
    at += 4;
    values.push(length < 0 ? null : message.toString('utf8', at, at + length));
    at += Math.max(length, 0);
  }
  return values;
}

export function parametersOf(bind: Buffer): (string | null)[] {
  const formats = bind.indexOf(0, bind.indexOf(0, HEADER_BYTES) + 1) + 1;
  return formats + 2 > bind.length ? [] : valuesOf(bind, formats + 2 + 2 * bind.readUInt16BE(formats));
}

/** @param bytes - whole messages */
export function split(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += messages.at(-1)!.length)
    messages.push(bytes.subarray(at, at + 1 + bytes.readUInt32BE(at + 1)));
  return messages;
}
