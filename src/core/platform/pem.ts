/**
 * Checks PEM with the classes of Node.js, whose TLS silently skips an authority that it cannot read, and all
 * that follow in the same text. No error here quotes the text or has a cause, because the text may be a key.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { wrongOption } from '../checks.ts';
import { tidy } from '../settings.ts';

/** The quotes and escaped line ends with which PEM often stands in an environment variable. */
const FROM_VARIABLE = /(?:\\r)?\\n|["']/g;

const BETWEEN_BLOCKS = /^(?=.*-----BEGIN)|(?<=-----END.*\n)/m;
const OF_CERTIFICATE = /-----(?:BEGIN|END) [A-Z\d ]*CERTIFICATE(?! REQUEST)/;

const OF_KEY = /-----BEGIN [A-Z ]*PRIVATE KEY/;

/** `X509Certificate` reads only the first block of a text, and Deno reads no key with anything beside it. */
const blocksIn = (text: string, kind: RegExp): string[] =>
  text
    .replaceAll('\r\n', '\n')
    .split(BETWEEN_BLOCKS)
    .filter((block) => kind.test(block));

export const pemText = (given: string | Uint8Array): string =>
  typeof given === 'string' ? given : new TextDecoder().decode(given);

/** Removes indentation, and what an environment variable adds. */
export const tidyPem = (text: string): string =>
  `${text.replace(FROM_VARIABLE, '\n').split('\n').map(tidy).join('\n')}\n`;

/**
 * Returns each certificate of a bundle or chain as PEM, without the comments and keys between them.
 * @throws OptionsError if there is none, or one is damaged
 */
export function checkCertificates(option: string, text: string): string[] {
  const blocks = blocksIn(text, OF_CERTIFICATE);
  if (blocks.length === 0) throw wrongOption(option, 'PEM with a CERTIFICATE', 'text without one');
  for (const [index, block] of blocks.entries())
    try {
      new X509Certificate(block);
    } catch {
      const got = `text whose certificate ${index + 1} of ${blocks.length} is damaged. ${COPY_AGAIN}`;
      throw wrongOption(option, 'PEM with a CERTIFICATE', got);
    }
  return blocks;
}

/** @throws OptionsError if the key is missing or damaged, or the passphrase does not decrypt it */
export function checkPrivateKey(option: string, key: string, passphrase: string | undefined): KeyObject {
  try {
    return createPrivateKey({
      key: blocksIn(key, OF_KEY)[0] ?? '',
      ...(passphrase === undefined ? {} : { passphrase }),
    });
  } catch {
    const got = key.includes('ENCRYPTED')
      ? 'an encrypted key that is damaged, or whose passphrase is wrong or missing'
      : `text without one, or with a damaged one. ${COPY_AGAIN}`;
    throw wrongOption(option, 'PEM with a PRIVATE KEY', got);
  }
}

const COPY_AGAIN = 'Copy it again, with all its lines and line ends';
