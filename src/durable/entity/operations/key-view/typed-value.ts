import { show, wrongOption } from '../../../../core/checks.ts';
import { messageOf, OptionsError } from '../../../../core/errors.ts';
import { dateIn, fromJson } from '../../../storage/formats/tagged-json.ts';

/** A day alone is as likely a string. */
const TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d[\d:.+\- Z]*$/;

/**
 * Reads what a person has typed into a field of the dashboard, which shows the result. It is JSON, with the
 * tags of `beamish states`, but a string needs no quotes and a date no tag.
 *
 * @param usual - a value of the type that is expected. With null or undefined, the text decides
 * @throws OptionsError
 */
export function typedValue(field: string, text: string, usual: unknown): unknown {
  const isAny = usual === null || usual === undefined;
  if (typeof usual === 'string' && !/^(?:".*"|null)$/s.test(text)) return text;
  if (typeof usual === 'bigint' && /^-?\d+$/.test(text)) return BigInt(text);
  const isDate = usual instanceof Date ? text !== 'null' : isAny && TIME.test(text);
  let json: unknown;
  try {
    if (!isDate) json = JSON.parse(text);
  } catch {
    if (isAny || typeof usual === 'string') return text;
    throw wrongOption(field, `a value such as ${show(usual)}`, show(text));
  }
  try {
    return isDate ? dateIn(text) : fromJson(json);
  } catch (error) {
    throw new OptionsError(field, `${field}: ${messageOf(error)}`);
  }
}
