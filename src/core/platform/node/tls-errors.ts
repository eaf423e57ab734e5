import { X509Certificate } from 'node:crypto';
import { checkCertificates } from '../pem.ts';
import { OTHER_KEY, type TlsIdentity } from '../streams.ts';
import type { Identity } from './tls-identity.ts';

/** Returns what a TLS error means, or undefined for other errors. In the text, "it" is the peer. */
export function tlsReason(cause: Error): string | undefined {
  const code = (cause as NodeJS.ErrnoException).code ?? cause.message;
  const text = REASONS[code.replace('SSL/TLS_ALERT', 'SSLV3_ALERT')];
  if (text === undefined) return undefined;
  return code === 'ERR_TLS_CERT_ALTNAME_INVALID'
    ? `${text} (${cause.message.replace(/^Hostname\/IP does not match certificate's altnames: /, '')})`
    : `${text} (${code})`;
}

export const speaksNoTls = (cause: Error): boolean => tlsReason(cause)?.startsWith(NO_TLS) === true;

const NO_TLS = 'it does not speak TLS (option tls)';
const UNTRUSTED = 'its certificate is not signed by an authority that we trust (option tls.ca)';
/** OpenSSL 3.5 writes `SSL/TLS_ALERT` where other TLS libraries write `SSLV3_ALERT`. */
const REASONS: Readonly<Record<string, string>> = {
  CERT_HAS_EXPIRED: 'its certificate has expired',
  CERT_NOT_YET_VALID: 'its certificate is not valid yet',
  CERT_REVOKED: 'its certificate has been revoked',
  CERT_SIGNATURE_FAILURE: 'the signature of its certificate is wrong',
  INVALID_CA: 'its certificate is signed with a certificate that may not sign others',
  INVALID_PURPOSE: 'its certificate is for another purpose',
  SELF_SIGNED_CERT_IN_CHAIN: UNTRUSTED,
  DEPTH_ZERO_SELF_SIGNED_CERT: UNTRUSTED,
  UNABLE_TO_GET_ISSUER_CERT:
    'its certificate is signed by an intermediate authority whose root certificate we lack: add it to the option tls.ca',
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: UNTRUSTED,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: UNTRUSTED,
  ERR_TLS_CERT_ALTNAME_INVALID: 'its certificate is for another host',
  ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE: 'it sent no certificate',
  [OTHER_KEY]: 'it has another cookie (option cookie)',
  ERR_TLS_HANDSHAKE_TIMEOUT: 'it did not finish the TLS handshake in time',
  ERR_SSL_WRONG_VERSION_NUMBER: NO_TLS,
  ERR_SSL_HTTP_REQUEST: NO_TLS,
  ERR_SSL_PACKET_LENGTH_TOO_LONG: NO_TLS,
  ERR_SSL_UNSUPPORTED_PROTOCOL: 'it supports no version of TLS that we accept (option tls)',
  ERR_SSL_NO_SHARED_CIPHER: 'it has no cipher in common with us',
  ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION: 'it accepts no version of TLS that we support (option tls)',
  ERR_SSL_TLSV1_ALERT_UNKNOWN_CA: 'it does not trust the authority that signed our certificate',
  ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE: 'it says that our certificate is invalid',
  // OTP sends the same alert for a certificate that is not valid yet.
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED: 'it says that our certificate has expired, or is not valid yet',
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_REVOKED: 'it says that our certificate has been revoked',
  ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN: 'it does not accept our certificate',
  ERR_SSL_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE: 'it does not accept our kind of certificate',
  ERR_SSL_SSLV3_ALERT_HANDSHAKE_FAILURE:
    "it refuses the handshake: no cipher in common, or it requires a certificate, or its option tls is 'cookie'",
  ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED: 'it requires a certificate from us (option tls.cert)',
  ERR_SSL_TLSV1_ALERT_DECRYPT_ERROR: 'it could not verify our signature',
};

/** Returns the fault of our own certificate, which may explain why a peer has closed without a reason. */
export function flawOf(identity: TlsIdentity): string | undefined {
  const { cert, ca } = (identity as Identity).current.pem;
  if (cert === undefined) return 'we sent none (option tls.cert)';
  const chain = certificatesIn(cert);
  const [own] = chain;
  if (own === undefined) return undefined;
  if (Date.parse(own.validTo) < Date.now()) return `ours has expired, on ${own.validTo} (option tls.cert)`;
  if (Date.parse(own.validFrom) > Date.now())
    return `ours is not valid before ${own.validFrom} (option tls.cert)`;
  const trusted = ca?.flatMap(certificatesIn);
  return trusted === undefined || isSigned(own, chain, trusted)
    ? undefined
    : 'ours is not signed by an authority that we trust (options tls.cert, tls.ca)';
}

function isSigned(
  own: X509Certificate,
  chain: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): boolean {
  let at = own;
  for (let steps = 0; steps < chain.length; steps++) {
    const signed = (by: X509Certificate): boolean => at.checkIssued(by) && at.verify(by.publicKey);
    if (trusted.some((one) => one.fingerprint256 === at.fingerprint256 || signed(one))) return true;
    const next = chain.find((one) => one !== at && signed(one));
    if (next === undefined) return false;
    at = next;
  }
  return false;
}

function certificatesIn(pem: string): X509Certificate[] {
  return checkCertificates('tls', pem).map((block) => new X509Certificate(block));
}
