/** Work in other threads must end before a time limit of a minute, although virtual time jumps. */
import crypto from 'node:crypto';
import fs from 'node:fs';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import zlib from 'node:zlib';
import { codeOf, inTime } from '../tools.mjs';

const TEXT = 'tea'.repeat(100_000);
/** `(module (func (export "f") (result i32) i32.const 7))` */
const WASM = Buffer.from('0061736d010000000105016000017f03020100070501016600000a0601040041070b', 'hex');
const { subtle } = crypto.webcrypto;

export const programs = inTime({
  'zlib compresses with callbacks': async () => [
    (await promisify(zlib.gunzip)(await promisify(zlib.gzip)(TEXT))).length,
    (await promisify(zlib.brotliDecompress)(await promisify(zlib.brotliCompress)('tea'))).length,
  ],
  'zlib compresses streams': async () =>
    (await buffer(Readable.from([TEXT, TEXT]).pipe(zlib.createDeflate()).pipe(zlib.createInflate()))).length,
  'zlib reports damaged data': async () => [
    await codeOf(() => promisify(zlib.gunzip)('not gzip')),
    await codeOf(() => buffer(Readable.from(['not gzip']).pipe(zlib.createGunzip()))),
  ],
  async 'zlib flushes and changes its parameters'() {
    const deflate = zlib.createDeflate();
    const output = buffer(deflate);
    deflate.write('green ');
    await new Promise((resolve) => deflate.flush(resolve));
    await new Promise((resolve) => deflate.params(1, 0, resolve));
    deflate.end('tea');
    return `${zlib.inflateSync(await output)}`;
  },
  'a compression stream is destroyed at work': () =>
    new Promise((resolve) => {
      const gzip = zlib.createGzip().on('close', () => setTimeout(resolve, 1, 'closed'));
      gzip.write(crypto.randomBytes(100_000));
      gzip.destroy();
    }),
  'a compression stream waits for a slow reader': () =>
    new Promise((resolve) => {
      const gunzip = zlib.createGunzip();
      gunzip.end(zlib.gzipSync(TEXT));
      setTimeout(() => resolve(buffer(gunzip).then(({ length }) => length)), 5);
    }),
  async 'CompressionStream compresses'() {
    const packed = new Blob([TEXT]).stream().pipeThrough(new CompressionStream('gzip'));
    return (await new Response(packed.pipeThrough(new DecompressionStream('gzip'))).text()).length;
  },
  'crypto derives keys': async () =>
    [
      await promisify(crypto.scrypt)('a', 'b', 8, { N: 1_024 }),
      await promisify(crypto.pbkdf2)('a', 'b', 10, 8, 'sha256'),
      await promisify(crypto.hkdf)('sha256', 'a', 'b', 'c', 8),
    ].map((key) => Buffer.from(key).toString('hex')),
  async 'crypto signs with a new key pair'() {
    const { publicKey, privateKey } = await promisify(crypto.generateKeyPair)('ed25519');
    const signature = await promisify(crypto.sign)(null, Buffer.from('tea'), privateKey);
    return crypto.verify(null, Buffer.from('tea'), publicKey, signature);
  },
  async 'subtle encrypts'() {
    const key = await subtle.generateKey({ name: 'AES-GCM', length: 128 }, false, ['encrypt', 'decrypt']);
    const how = { name: 'AES-GCM', iv: new Uint8Array(12) };
    return [
      `${Buffer.from(await subtle.decrypt(how, key, await subtle.encrypt(how, key, Buffer.from('tea'))))}`,
      await codeOf(() => subtle.decrypt(how, key, new Uint8Array(20))),
    ];
  },
  'crypto refuses invalid arguments and goes on': async () => [
    await codeOf(() => crypto.scrypt(1, 'b', 8, () => {})),
    await codeOf(() => zlib.gzip('tea', { level: 99 }, () => {})),
    await new Promise((resolve) => setTimeout(resolve, 1, 'goes on')),
  ],
  'random functions call back': async () => [
    (await promisify(crypto.randomBytes)(5)).length,
    (await promisify(crypto.randomFill)(Buffer.alloc(40), 8, 24))
      .filter((_, at) => at < 8 || at >= 32)
      .join(''),
    await promisify(crypto.randomInt)(3, 4),
  ],
  'random functions count the elements of a typed array': () =>
    [...crypto.randomFillSync(new BigUint64Array(4), 1, 2)].map((value) => value !== 0n),
  'random functions refuse invalid arguments': () =>
    Promise.all(
      [
        () => crypto.randomBytes(-1),
        () => crypto.randomBytes('8'),
        () => crypto.randomBytes(8, 'callback'),
        () => crypto.randomInt(5, 5),
        () => crypto.randomInt(1.5),
        () => crypto.randomFillSync(Buffer.alloc(4), 2, 4),
        () => crypto.randomFill(Buffer.alloc(4)),
        () => crypto.randomUUID(1),
        () => globalThis.crypto.getRandomValues(new Float32Array(1)),
        () => crypto.getRandomValues(new Uint8Array(65_537)),
      ].map(codeOf),
    ),
  'randomInt covers a wide range': () =>
    Array.from({ length: 64 }, () => crypto.randomInt(2 ** 47)).some((n) => n > 2 ** 40 && n % 2 === 1),
  'WebAssembly compiles and instantiates': async () => [
    (await WebAssembly.instantiate(WASM)).instance.exports.f(),
    (await WebAssembly.instantiate(await WebAssembly.compile(WASM))).exports.f(),
    await codeOf(() => WebAssembly.instantiate(WASM.subarray(1))),
  ],
  async 'WebAssembly compiles a response'() {
    const response = () => new Response(WASM, { headers: { 'content-type': 'application/wasm' } });
    const late = new Promise((resolve) => setTimeout(() => resolve(response()), 2));
    return [
      (await WebAssembly.instantiateStreaming(late)).instance.exports.f(),
      WebAssembly.Module.exports(await WebAssembly.compileStreaming(response())),
      await codeOf(() => WebAssembly.compileStreaming(new Response(WASM))),
    ];
  },
  async 'a blob of a file is read'() {
    fs.writeFileSync('a', TEXT);
    const blob = await fs.openAsBlob('a');
    return [(await blob.text()).length, (await buffer(blob.stream())).length];
  },
  // The wait is in real time, so a short one could end within a simulation on a busy machine.
  'Atomics.waitAsync times out': async () =>
    (await Promise.all([Atomics.waitAsync(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_000).value]))[0],
});
