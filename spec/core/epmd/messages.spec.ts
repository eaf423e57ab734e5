import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  decodeAlive2Response,
  decodeNamesResponse,
  decodePort2Response,
  decodeRequest,
  encodeAlive2Response,
  encodeNamesResponse,
  encodePort2Response,
  encodeRequest,
  MAX_REQUEST_BYTES,
} from '../../../src/core/epmd/messages.ts';
import { BeamishError, DecodeError, LimitError } from '../../../src/core/errors.ts';
import { fromHex, golden, toHex } from './golden.ts';

const exchanges = golden.real_nodes.flatMap((scenario) => scenario.exchanges);
const registrations = exchanges.filter(({ decoded }) => decoded.request === 'ALIVE2_REQ');
const lookups = exchanges.filter(({ decoded }) => decoded.request === 'PORT_PLEASE2_REQ');

function captured(name: string): Buffer {
  const entry = golden.requests.find((request) => request.name === name);
  if (entry?.response === undefined) throw new Error(`no capture is named ${name}`);
  return fromHex(entry.response);
}

describe('a request to the port mapper', () => {
  it.each(exchanges)(
    'of an Erlang node is decoded and encoded to the same bytes ($decoded.request $decoded.name)',
    (exchange) => {
      const hex = exchange.segments[0]!.hex;
      const { decoded } = exchange;
      const request = decodeRequest(fromHex(hex));
      if (decoded.request === 'ALIVE2_REQ')
        expect(request).toEqual({
          type: 'ALIVE2_REQ',
          registration: {
            name: decoded.name,
            port: decoded.port,
            nodeType: decoded.node_type,
            protocol: decoded.protocol,
            highestVersion: decoded.highest_version,
            lowestVersion: decoded.lowest_version,
            extra: new Uint8Array(0),
          },
        });
      else expect(request).toEqual({ type: 'PORT_PLEASE2_REQ', name: decoded.name });
      expect(toHex(encodeRequest(request as Parameters<typeof encodeRequest>[0]))).toBe(hex);
    },
  );

  it.each(exchanges)(
    'is decoded only when its last byte has arrived ($decoded.request $decoded.name)',
    (exchange) => {
      const bytes = fromHex(exchange.segments[0]!.hex);
      for (let cut = 0; cut < bytes.length; cut++)
        expect(decodeRequest(bytes.subarray(0, cut))).toBeUndefined();
    },
  );

  it.each(['NAMES_REQ', 'DUMP_REQ', 'KILL_REQ'] as const)(
    '%s is the same after encoding and decoding',
    (type) => {
      expect(decodeRequest(encodeRequest({ type }))).toEqual({ type });
    },
  );

  it('STOP_REQ contains the same node name after encoding and decoding', () => {
    expect(decodeRequest(encodeRequest({ type: 'STOP_REQ', name: 'ñode' }))).toEqual({
      type: 'STOP_REQ',
      name: 'ñode',
    });
  });

  it('with a length above the limit is refused before its body has arrived', () => {
    const announced = Buffer.alloc(2);
    announced.writeUInt16BE(MAX_REQUEST_BYTES + 1);
    expect(() => decodeRequest(announced)).toThrow(LimitError);
  });

  it('followed by more bytes is refused', () => {
    expect(() => decodeRequest(fromHex('00016e00'))).toThrow(DecodeError);
  });

  it('of random bytes never causes another error than a BeamishError', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 80 }), fc.boolean(), (noise, isFramed) => {
        const bytes = isFramed ? Buffer.concat([Buffer.of(0, noise.length), noise]) : noise;
        try {
          decodeRequest(bytes);
        } catch (error) {
          expect(error).toBeInstanceOf(BeamishError);
        }
      }),
    );
  });
});

describe('a response of the port mapper', () => {
  it.each(registrations)(
    'to the registration of $decoded.name is decoded and encoded to the same bytes',
    ({ decoded, segments }) => {
      const bytes = fromHex(segments[1]!.hex);
      const { result, creation } = decoded.response as { result: number; creation: number };
      expect(decodeAlive2Response(bytes)).toEqual({ type: 'ALIVE2_RESP', result, creation });
      expect(toHex(encodeAlive2Response(6, creation))).toBe(toHex(bytes));
      for (let cut = 0; cut < bytes.length; cut++)
        expect(decodeAlive2Response(bytes.subarray(0, cut))).toBeUndefined();
    },
  );

  it.each(lookups)(
    'to the lookup of $decoded.name is decoded and encoded to the same bytes',
    ({ decoded, segments }) => {
      const bytes = fromHex(segments[1]!.hex);
      const response = decodePort2Response(bytes);
      expect(response?.registration).toMatchObject({ name: decoded.name, port: decoded.response.port });
      expect(toHex(encodePort2Response(response?.registration))).toBe(toHex(bytes));
      for (let cut = 0; cut < bytes.length; cut++)
        expect(decodePort2Response(bytes.subarray(0, cut))).toBeUndefined();
    },
  );

  it('has a 16-bit creation for nodes whose highest version is 5', () => {
    const bytes = captured('alive2, highest version 5: old style answer');
    expect(decodeAlive2Response(bytes)).toEqual({ type: 'ALIVE2_RESP', result: 0, creation: 2 });
    expect(toHex(encodeAlive2Response(5, 2))).toBe(toHex(bytes));
  });

  it('says with result 1 and creation 99 that a name is taken', () => {
    expect(toHex(encodeAlive2Response(6, undefined))).toBe(
      toHex(captured('alive2, name already registered')),
    );
    expect(toHex(encodeAlive2Response(5, undefined))).toBe(
      toHex(captured('alive2, name already registered, highest version 5')),
    );
  });

  it('keeps the extra bytes of a registration', () => {
    const bytes = captured('port_please2 ext');
    const response = decodePort2Response(bytes);
    expect(Buffer.from(response?.registration?.extra ?? []).toString()).toBe('abcd');
    expect(toHex(encodePort2Response(response?.registration))).toBe(toHex(bytes));
  });

  it('lists the names with their ports', () => {
    const bytes = captured('names, several registered');
    const nodes = decodeNamesResponse(bytes);
    expect(nodes).toContainEqual({ name: 'ñode', port: 9107 });
    expect(nodes).toHaveLength(9);
    expect(toHex(encodeNamesResponse(14369, nodes))).toBe(toHex(bytes));
  });

  it('of another program is refused', () => {
    expect(() => decodeAlive2Response(Buffer.from('HTTP'))).toThrow(DecodeError);
    expect(() => decodePort2Response(Buffer.from('HTTP'))).toThrow(DecodeError);
    expect(() => decodeNamesResponse(Buffer.from('ab'))).toThrow(DecodeError);
  });

  it('of random bytes never causes another error than a BeamishError', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.constantFrom(118, 119, 121, 0), (noise, code) => {
        const bytes = Buffer.concat([Buffer.of(code), noise]);
        for (const decode of [decodeAlive2Response, decodePort2Response, decodeNamesResponse]) {
          try {
            decode(bytes);
          } catch (error) {
            expect(error).toBeInstanceOf(BeamishError);
          }
        }
      }),
    );
  });
});
