/**
 * Renews the certificate of a node while no file descriptor is free. Run this program with a low `ulimit -n`. It prints a line of JSON.
 * `flaws` says what is wrong with the certificate that the node uses: before the renewal, twice while no descriptor is free, and at the
 * end.
 */
import { flawOf } from '../../../src/core/platform/node/tls-errors.ts';
import { secure } from '../../../src/core/platform/node/tls-identity.ts';
import type { TlsMaterial } from '../../../src/core/platform/streams.ts';
import { Authority, Files } from '../certificates.ts';
import { giveBack, leave } from './take.ts';

const authority = new Authority();
const files = new Files();
const renew = (days: readonly [number, number]) => {
  const { cert, key } = authority.issue({ days });
  return { cert: files.write('cert.pem', cert), key: files.write('key.pem', key) };
};
const failures: string[] = [];
const material: TlsMaterial = {
  ...{ option: 'tls', ...renew([-10, -5]), passphrase: undefined, ca: [authority.cert], ciphers: undefined },
  ...{ minVersion: 'TLSv1.2', maxVersion: 'TLSv1.3' },
};
const identity = secure(material, (error) => failures.push(error.message));
const flaws = [flawOf(identity)];
renew([-1, 30]);
leave(0);
flaws.push(flawOf(identity), flawOf(identity));
giveBack();
flaws.push(flawOf(identity));
files.remove();
process.stdout.write(JSON.stringify({ flaws: flaws.map((flaw) => flaw ?? 'none'), failures }));
