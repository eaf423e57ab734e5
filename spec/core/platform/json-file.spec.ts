import { expect, it } from 'vitest';
import { readJson } from '../../../src/core/platform/json-file.ts';
import { naming } from '../../support/messages.ts';

const JSON_TEXT = '{ "name": "José" }\r\n';

it.each(['', '\ufeff'])('a JSON file in UTF-8 may begin with %j', (start) => {
  expect(readJson('a.json', Buffer.from(start + JSON_TEXT))).toEqual({ name: 'José' });
});

it.each([
  ['UTF-16', Buffer.from(`\ufeff${JSON_TEXT}`, 'utf16le')],
  ['Latin-1', Buffer.from(JSON_TEXT, 'latin1')],
])('a JSON file in %s is refused with its name and the cure', (_, bytes) => {
  expect(() => readJson('a.json', bytes)).toThrow(naming('a.json', 'not UTF-8', 'Save'));
});

it('the error for broken JSON names the file', () => {
  expect(() => readJson('a.json', Buffer.from('{'))).toThrow('a.json is not JSON: ');
});
