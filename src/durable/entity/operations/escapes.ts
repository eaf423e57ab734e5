/**
 * No URL, command line or Erlang term can have half of a surrogate pair, and one such key must not hide all
 * others from the tools. So a half becomes U+FFFD and four hexadecimal digits, as does a U+FFFD that looks
 * like this. Tools and hosts of different releases exchange these texts, so keep the format.
 * `cluster-tasks.ts` recognizes an escaped key by its U+FFFD.
 */
export const escaped = (key: string): string =>
  key.replace(
    /\p{Cs}|\ufffd(?=d[89a-f][\da-f]{2}|fffd)/gu,
    (one) => `\ufffd${one.charCodeAt(0).toString(16)}`,
  );

export const unescaped = (text: string): string =>
  text.replace(/\ufffd(d[89a-f][\da-f]{2}|fffd)/g, (_, digits) => String.fromCharCode(Number(`0x${digits}`)));
