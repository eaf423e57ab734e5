import { expect, test } from 'vitest';
import {
  Diagnosed,
  Failure,
} from '../../../../../src/durable/storage/backends/postgres/connection/failure.ts';

const REASON = 'the SSL certificate has a timeout';

test("the words of an error of pg choose the advice, but those of Beamish's own errors do not", () => {
  expect(new Failure('db', new Error(REASON)).message).toContain('sslrootcert');
  for (const own of [REASON, new Diagnosed(REASON)])
    expect(new Failure('db', own).message).toMatch(/timeout$/);
  expect(new Failure('db', new Diagnosed(REASON, 'Wait')).message).toMatch(/timeout\. Wait$/);
});
