/**
 * Version 6 of the schema: the places of rows (`../term-index.ts`), and an index of keys. Databases have it,
 * so a change needs a new version in `schema.ts`.
 *
 * A write stores the places in the row of its key. Triggers copy changes to `index_places`.
 *
 * An index cannot hold long values, so both indexes hold a *stem*. Of two values, the lower one never has the
 * higher stem. A query reads all rows with the stems at its ends, and sorts them itself.
 */
import { grantsOn } from './version-5.ts';

export const STEM_BYTES = 1_500;
export const stemOfPlace = (place: string): string => `substr(${place}, 1, ${STEM_BYTES})`;

/** At least 200 characters. */
export const KEY_BYTES = 800;
/** All keys with half of a surrogate pair have this stem, which lies beyond all others. */
export const HALVES = 'ff';

const utf8 = (text: string): string => `decode(replace(${text}, chr(92), repeat(chr(92), 2)), 'escape')`;
const UNESCAPED = `replace(replace(replace(key, chr(1), chr(1) || chr(2)),
  chr(65533) || '0000', chr(1) || chr(1)), chr(65533) || 'fffd', chr(65533))`;

/**
 * The start of a key in UTF-8, without the escapes of `toText`, so it sorts by code point. Text cannot have
 * U+0000, so 0 is `1 1` and 1 is `1 2`.
 *
 * It includes the entity. With that as a column of its own, a plan without statistics could take this index
 * for `states_entity`, or the reverse, and then sort all keys.
 */
export const STEM_OF_KEY = `(${utf8("entity || '/'")} || CASE WHEN strpos(key, chr(65533) || 'd') > 0
  THEN decode('${HALVES}', 'hex') ELSE substr(${utf8(UNESCAPED)}, 1, ${KEY_BYTES}) END)`;

export const keyIndex = (schema: string): string => `states_order ON ${schema}.states (${STEM_OF_KEY})`;

export const version6 = (schema: string): string => `
ALTER TABLE ${schema}.states ADD places bytea[];
IF NOT EXISTS (SELECT FROM ${schema}.states) THEN
  CREATE INDEX ${keyIndex(schema)};
END IF;
CREATE TABLE ${schema}.index_places (
  stem bytea,
  id bytea,
  rest bytea NOT NULL,
  PRIMARY KEY (stem, id)
);${grantsOn(schema, ['index_places'])}`;
