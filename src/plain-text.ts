/** Control characters except for line ends, and marks that change the direction of the text beside them. */
const UNSAFE = /(?!\n)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/**
 * Returns a text for people to read. Texts of users and other nodes may contain characters that move the
 * cursor of a terminal, change its colours, or reverse the words beside them. They become visible, as in
 * JSON: `\u009b`. So a line of JSON keeps its meaning.
 */
export function plainText(text: string): string {
  return text.replace(UNSAFE, codesOf);
}

/** Returns each UTF-16 unit of a text as `\u009b`. */
export const codesOf = (text: string): string =>
  text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Returns what a search compares: small letters without accents, so that `zoe` finds `Zoë`. */
export const folded = (text: string): string =>
  text
    .toLowerCase()
    .normalize('NFD')
    .replace(/[\u0300-\u036f]/g, '');
