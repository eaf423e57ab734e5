/** Node names are sent as atoms, and an atom has at most this length. */
export const MAX_NODE_NAME_CHARACTERS = 255;

/**
 * Printable text without spaces and `@`. Other characters could break log lines and requests to the port
 * mapper.
 */
const PART = '[^@\\s\\p{C}]+';
const HOST = new RegExp(`^${PART}$`, 'u');
const NODE_NAME = new RegExp(`^${PART}@${PART}$`, 'u');

const isShort = (text: string): boolean =>
  text.length <= MAX_NODE_NAME_CHARACTERS || [...text].length <= MAX_NODE_NAME_CHARACTERS;

/** Accepts every name that any OTP release accepts. */
export function isNodeName(text: string): boolean {
  return isShort(text) && NODE_NAME.test(text);
}

/** Whether a text can be the host of a node that asks its peer for a name. */
export function isHost(text: string): boolean {
  return isShort(text) && HOST.test(text);
}

/** Whether a host or a node name has quotes, brackets, commas, slashes or a port. No resolver finds it. */
export function isMistyped(text: string): boolean {
  return /["'[\],/]|^[^:]*:[^:]*$/.test(text);
}

export function hostOf(nodeName: string): string {
  return nodeName.slice(nodeName.indexOf('@') + 1);
}

/** Whether a name is `?@address`. This stands for a node of which discovery knows only the address. */
export function isUnnamed(nodeName: string): boolean {
  return nodeName.startsWith('?@');
}

/** The part before the `@`. */
export function aliveOf(nodeName: string): string {
  return nodeName.slice(0, nodeName.indexOf('@'));
}

/**
 * Whether the host has a dot or is an IP address. Nodes with long names do not connect to nodes with short
 * names.
 */
export function isLongName(nodeName: string): boolean {
  return /[.:]/.test(hostOf(nodeName));
}
