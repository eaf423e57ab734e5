import { readFileSync } from 'node:fs';
import { messageOf, OptionsError } from '../errors.ts';

/**
 * Reads a JSON file that people write, such as `package.json`. It may begin with a byte order mark.
 *
 * @param bytes - its content, if the caller has read it
 * @throws OptionsError if the file is not UTF-8, and SyntaxError if it is not JSON. Both name the file
 */
export function readJson<T>(file: string, bytes: Uint8Array = readFileSync(file)): T {
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (error) {
    if (error instanceof SyntaxError) throw new SyntaxError(`${file} is not JSON: ${messageOf(error)}`);
    throw new OptionsError('file', `${file} is not UTF-8. Save it as UTF-8`);
  }
}
