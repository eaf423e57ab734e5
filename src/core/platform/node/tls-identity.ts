import { X509Certificate } from 'node:crypto';
import { readFileSync, statSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { conceal, wrongOption } from '../../checks.ts';
import { hasCode, messageOf, OptionsError } from '../../errors.ts';
import { checkCertificates, checkPrivateKey, pemText, tidyPem } from '../pem.ts';
import type { TlsIdentity, TlsMaterial, TlsVersion } from '../streams.ts';

interface Pem {
  readonly cert?: string;
  readonly key?: string;
  readonly ca?: string[];
  readonly minVersion: TlsVersion;
  readonly maxVersion: TlsVersion;
  readonly ciphers?: string;
}

interface Content {
  readonly pem: Pem;
  readonly context: SecureContext;
}

/**
 * The certificate, key and trusted authorities of one side of TLS. Before each handshake, changed files are
 * read again. So a certificate can be renewed without a restart, and open connections continue. OTP's `ssl`
 * does the same within two minutes.
 */
export class Identity implements TlsIdentity {
  readonly material: TlsMaterial;
  readonly #unusable: (error: Error) => void;
  /** The state of the files that `#content` was read from. */
  #stamp: string;
  /** The state of the files that were last reported as unusable. */
  #unusableStamp: string | undefined;
  #content: Content;

  constructor(material: TlsMaterial, unusable: (error: Error) => void) {
    this.material = material;
    this.#unusable = unusable;
    this.#stamp = stampOf(material);
    this.#content = read(material);
  }

  /**
   * The content of the files for the next handshake. If changed files cannot be used, this is the previous
   * content.
   */
  get current(): Content {
    // Checks the files' state before it reads them, so that the next handshake notices a change meanwhile.
    const stamp = stampOf(this.material);
    if (stamp === this.#stamp) return this.#content;
    try {
      this.#content = read(this.material);
      this.#stamp = stamp;
    } catch (error) {
      if (!(error instanceof OptionsError)) throw error;
      // The next handshake tries again, because the cause may be a lack of file descriptors.
      if (stamp !== this.#unusableStamp) this.#unusable(error);
      this.#unusableStamp = stamp;
    }
    return this.#content;
  }
}

/** @throws OptionsError, never with a key or passphrase in its text */
export function secure(material: TlsMaterial, unusable: (error: Error) => void): TlsIdentity {
  return new Identity(material, unusable);
}

const PEM_FILE = /\.(?:pem|crt|cer|key)$/i;

const isPath = (given: unknown): given is string =>
  typeof given === 'string' && !given.includes('-----BEGIN');

function stampOf({ cert, key, ca = [] }: TlsMaterial): string {
  const stamps = [cert, key, ...ca].map((given) => {
    if (!isPath(given)) return '';
    try {
      const { dev, ino, size, mtimeNs } = statSync(given, { bigint: true });
      return `${dev}.${ino}.${size}.${mtimeNs}`;
    } catch {
      return 'none';
    }
  });
  return stamps.join(' ');
}

function read(material: TlsMaterial): Content {
  const { option, cert, key, passphrase, ca, minVersion, maxVersion, ciphers } = material;
  const names = material.sources ?? { cert: `${option}.cert`, key: `${option}.key`, ca: `${option}.ca` };
  const certificates = (name: string, given: string | Uint8Array): string[] =>
    checkCertificates(name, readPem(name, given));
  const chain = cert === undefined ? undefined : certificates(names.cert, cert);
  const privateKey =
    key === undefined ? undefined : checkPrivateKey(names.key, readPem(names.key, key), passphrase);
  // TLS accepts a key of another algorithm than the certificate's, and then fails each handshake.
  if (chain && privateKey && !new X509Certificate(chain[0]!).checkPrivateKey(privateKey))
    throw new OptionsError(
      option,
      `${option}: certificate and key cannot be used: a mismatch of ${names.key} and the first certificate of ${names.cert}`,
    );
  const pem: Pem = {
    ...(chain === undefined ? {} : { cert: chain.join('') }),
    ...(privateKey === undefined
      ? {}
      : { key: privateKey.export({ type: 'pkcs8', format: 'pem' }) as string }),
    ...(ca === undefined ? {} : { ca: ca.flatMap((one) => certificates(names.ca, one)) }),
    ...(ciphers === undefined ? {} : { ciphers }),
    minVersion,
    maxVersion,
  };
  try {
    return { pem, context: createSecureContext(pem) };
  } catch (cause) {
    const what = hasCode(cause, 'ERR_SSL_NO_CIPHER_MATCH') ? `${option}.ciphers` : 'certificate and key';
    throw new OptionsError(option, `${option}: ${what} cannot be used: ${messageOf(cause)}`, {
      cause,
    });
  }
}

function readPem(option: string, given: string | Uint8Array): string {
  return tidyPem(isPath(given) ? readFile(option, given) : pemText(given));
}

/** The system's error is dropped, because it quotes the path, which may be a key or a passphrase. */
function readFile(option: string, path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    const problem = `which cannot be read: ${(error as NodeJS.ErrnoException).code}`;
    const got = PEM_FILE.test(path)
      ? `${JSON.stringify(path)}, ${problem}`
      : `${conceal(path)}, ${problem}. If it is Base64, decode it first`;
    throw wrongOption(option, 'PEM text or the path of a PEM file', got);
  }
}
