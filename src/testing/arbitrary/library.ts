// biome-ignore-all lint/suspicious/noTsIgnore: the comments stay in the published types, which must compile without fast-check
import { createRequire } from 'node:module';
import { wrongOption } from '../../core/checks.ts';
import { OptionsError } from '../../core/errors.ts';
import { OWN_MODULE } from '../../core/own-files.ts';

/** @ts-ignore: the type is `any` if fast-check is not installed */
type Library = typeof import('fast-check');
/** @ts-ignore */
export type Arbitrary<T> = import('fast-check').Arbitrary<T>;
/** @ts-ignore */
export type AsyncCommand<Model extends object, Real> = import('fast-check').AsyncCommand<Model, Real>;

/** Loads fast-check, an optional dependency. @throws OptionsError if it is not installed */
export function fastCheck(): Library {
  try {
    return createRequire(OWN_MODULE)('fast-check') as Library;
  } catch (cause) {
    throw new OptionsError(
      'fast-check',
      `cannot load the package fast-check, which generates the test data: ${(cause as Error).message}. Install it with: npm install --save-dev fast-check`,
    );
  }
}

const FIRST_SURROGATE = 0xd800;
const SURROGATES = 0x800;

/**
 * Any code point but a surrogate. The unit `binary` of fast-check does the same, but first spends a second on
 * a table of them.
 */
export function anyCharacter(fc: Pick<Library, 'nat'>): Arbitrary<string> {
  return fc.nat(0x10ffff - SURROGATES).map(
    (index) => String.fromCodePoint(index < FIRST_SURROGATE ? index : index + SURROGATES),
    (text) => {
      if (typeof text !== 'string' || !/^\P{Surrogate}$/u.test(text)) throw new Error('no character');
      const code = text.codePointAt(0)!;
      return code < FIRST_SURROGATE ? code : code - SURROGATES;
    },
  );
}

export function checkNames(nodes: unknown): asserts nodes is readonly string[] {
  if (!Array.isArray(nodes) || nodes.length === 0 || nodes.some((name) => typeof name !== 'string'))
    throw wrongOption('nodes', 'at least one name', JSON.stringify(nodes));
}
