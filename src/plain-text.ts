/** Control characters except for line ends, and marks that change the direction of the text beside them. */
const UNSAFE = /(?!\n)[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/**
 * Returns a text for people to read. Texts of users and other nodes may contain characters that move the
 * cursor of a terminal, change its colours, or reverse the words beside them. They become visible, as in
 * JSON: `\u009b`. So a line of JSON keeps its meaning.
 */
export function plainText(text: string): string {
  return text.replace(UNSAFE, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
