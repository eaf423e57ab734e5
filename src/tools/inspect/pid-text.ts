/**
 * Returns `0.12.0` for a pid as shells and logs print it: `<0.12.0>`, `#PID<0.12.0>`,
 * `#Pid<shop@127.0.0.1.12.0>` or `<shop@127.0.0.1:12.0>`. Returns any other text as it is.
 */
export function withoutBrackets(text: string): string {
  const [, id, serial] = /^(?:#pid)?<(?:.*[.:])?(\d+)\.(\d+)>$/i.exec(text) ?? [];
  return id === undefined ? text : `0.${id}.${serial}`;
}
