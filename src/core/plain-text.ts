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
const codesOf = (text: string): string =>
  text.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);

/** Characters that look like nothing or like a space, and the sign that stands for a space here. */
const UNSEEN = /(?! )[\p{Z}\p{Cc}\p{Cf}\p{Default_Ignorable_Code_Point}\u2800␣]/gu;
/** A browser drops these spaces, or a person overlooks them. */
const ODD_SPACE = /(?<=^|[ /]) | (?= |$)/g;

/** Shows a key or a name so that it differs from those with other spaces or invisible characters. */
export function distinct(name: string): string {
  const text = name.replace(UNSEEN, codesOf).replace(ODD_SPACE, '␣');
  // An `e` and a separate accent look like `é`.
  return text === text.normalize() ? text : text.replace(/\p{M}/gu, codesOf);
}

/** Returns what a search compares: small letters without accents, so that `zoe` finds `Zoë`. */
export const folded = (text: string): string =>
  text
    .toLowerCase()
    .replaceAll('␣', ' ')
    .normalize('NFD')
    .replace(/[\u0300-\u036f]/g, '');
