/**
 * A message that is already encoded: a term in the external term format without its version byte. It is made
 * when a message must wait for a connection, so that later changes of the value do not reach the receiver.
 * @internal
 */
export class EncodedTerm {
  readonly wire: Uint8Array;

  constructor(wire: Uint8Array) {
    this.wire = wire;
  }
}
