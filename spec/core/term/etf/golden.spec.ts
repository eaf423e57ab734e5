/**
 * Compares the encoding of Beamish with terms recorded from OTP 23, 25, 27 and 29. `about` in `spec/golden/etf.json` says how
 * they were recorded. Each term must decode to the value in its JSON. It must encode to the same bytes as in OTP 27, or to an
 * equal term if several encodings are right.
 */
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { DecodeError } from '../../../../src/core/errors.ts';
import { decodeTerm, encodeTerm } from '../../../../src/core/term/index.ts';
import { comparable, hasFun, type Tagged, tag, untag } from './tagged.ts';

interface Vector {
  readonly name: string;
  readonly hex: string;
  readonly json: Tagged;
  readonly options?: unknown;
  readonly reencoded?: string;
  readonly result?: 'ok' | 'error';
  readonly other_releases_hex?: Readonly<Record<string, string | null>>;
}

interface Golden {
  readonly encode: readonly Vector[];
  readonly encode_named_node: readonly Vector[];
  readonly encode_identifiers_otp27: readonly Vector[];
  readonly decode: readonly Vector[];
  readonly malformed: readonly Vector[];
  readonly truncation: { readonly source_hex: string; readonly source_json: Tagged };
  readonly every_tag: { readonly results: Readonly<Record<string, string>> };
}

const golden: Golden = JSON.parse(readFileSync(new URL('../../../golden/etf.json', import.meta.url), 'utf8'));
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');
const decodeHex = (hex: string): unknown => decodeTerm(Buffer.from(hex, 'hex'));
const encodings = [...golden.encode, ...golden.encode_named_node, ...golden.encode_identifiers_otp27];

describe('a term encoded by OTP', () => {
  test.each(encodings)(
    '$name is decoded, in the encoding of each release',
    ({ hex, json, other_releases_hex }) => {
      for (const bytes of [hex, ...Object.values(other_releases_hex ?? {})]) {
        // The bytes are null if a release cannot encode the term in this way.
        if (bytes === null) continue;
        expect(tag(decodeHex(bytes))).toEqual(comparable(json));
      }
    },
  );

  test.each(encodings)('$name does not change when we decode and encode it', ({ hex, json }) => {
    expect(tag(decodeTerm(encodeTerm(decodeHex(hex))))).toEqual(comparable(json));
  });

  /** Whether the term has several right encodings, and Beamish uses another one than OTP. */
  const choice = (vector: Vector): boolean =>
    vector.hex.startsWith('8350') || // compressed
    JSON.stringify(vector.options ?? '').includes('minor_version') || // old atoms, floats as text
    /map|heartbeat|struct/.test(vector.name) || // the order of keys differs between releases
    /\(hash order\)|deterministic/.test(vector.name) ||
    vector.name.includes('gen call') || // contains node names with the old tag for atoms
    vector.name.startsWith('port'); // since OTP 26 always V4_PORT_EXT, which OTP 23 does not know

  const exact = encodings.filter((vector) => !hasFun(vector.json) && !choice(vector));

  test.each(exact)('$name is encoded as the same bytes', (vector) => {
    expect(hexOf(encodeTerm(untag(vector.json)))).toBe(modern(vector));
  });

  const loose = encodings.filter((vector) => !hasFun(vector.json) && choice(vector));

  test.each(loose)('$name is encoded as an equal term', ({ json }) => {
    expect(tag(decodeTerm(encodeTerm(untag(json))))).toEqual(comparable(json));
  });

  test.each(encodings.filter(({ json }) => json.fun !== undefined))(
    '$name is sent back unchanged',
    ({ hex }) => {
      expect(hexOf(encodeTerm(decodeHex(hex)))).toBe(hex);
    },
  );

  test.each(exact.slice(0, 200))('$name causes an error if its end is missing', ({ hex }) => {
    const bytes = Buffer.from(hex, 'hex');
    if (bytes.length > 700) return;
    for (let cut = 0; cut < bytes.length; cut++)
      expect(() => decodeTerm(bytes.subarray(0, cut))).toThrow(DecodeError);
  });
});

/** Returns the encoding of OTP 27, which uses the tags for UTF-8 atoms. */
function modern(vector: Vector): string {
  const newer = vector.other_releases_hex?.otp27;
  if (typeof newer === 'string') return newer;
  return vector.hex.replace(/^(83(?:58|5a....|78|71)?)64(....)/, (_, head, length) => {
    const bytes = Number.parseInt(length, 16);
    return `${head}77${bytes.toString(16).padStart(2, '0')}`;
  });
}

describe('decodeTerm, with bytes that no Erlang node writes', () => {
  /** OTP 25 accepts this term. Beamish refuses it, because OTP 27 decodes it to a corrupt value. */
  const stricter = new Set(['EXPORT_EXT arity 256 as INTEGER_EXT']);
  const accepted = golden.decode.filter(({ result, name }) => result === 'ok' && !stricter.has(name));
  const refused = golden.decode.filter(({ result, name }) => result === 'error' || stricter.has(name));

  test.each(accepted)('reads $name as OTP does', ({ hex, reencoded }) => {
    expect(tag(decodeHex(hex))).toEqual(tag(decodeHex(reencoded!)));
  });

  test.each(refused)('refuses $name', ({ hex }) => {
    expect(() => decodeHex(hex)).toThrow(DecodeError);
  });

  test.each(golden.malformed)('reads $name with the result $result', ({ hex, result }) => {
    if (result === 'ok') decodeHex(hex);
    else expect(() => decodeHex(hex)).toThrow(DecodeError);
  });

  test('refuses a term if its end is missing', () => {
    const bytes = Buffer.from(golden.truncation.source_hex, 'hex');
    expect(tag(decodeTerm(bytes))).toEqual(comparable(golden.truncation.source_json));
    for (let cut = 0; cut < bytes.length; cut++)
      expect(() => decodeTerm(bytes.subarray(0, cut))).toThrow(DecodeError);
  });

  test('knows the same type tags as OTP, except for two that only OTP itself uses', () => {
    for (const [tagNumber, result] of Object.entries(golden.every_tag.results)) {
      const bytes = Buffer.concat([Buffer.from([131, Number(tagNumber)]), Buffer.alloc(12)]);
      const internal = tagNumber === '73' || tagNumber === '75';
      if (result.startsWith('ok') && !internal) decodeTerm(bytes);
      else expect(() => decodeTerm(bytes), `tag ${tagNumber}`).toThrow(DecodeError);
    }
  });
});
