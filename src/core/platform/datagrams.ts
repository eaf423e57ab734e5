/** UDP, including multicast. */
export interface Datagrams {
  /**
   * Opens a socket. Other sockets on this machine can use the same port (SO_REUSEADDR), and broadcast is
   * allowed.
   * @throws ConnectionError whose `cause` is the platform's error
   */
  open(options: DatagramOptions, handlers: DatagramHandlers): Promise<DatagramSocket>;
}

/** Options of a UDP socket. */
export interface DatagramOptions {
  /** The kind of addresses. */
  readonly family: 'IPv4' | 'IPv6';
  /** Address to bind. @default all interfaces */
  readonly host?: string;
  /** The port to bind. 0 lets the system choose. */
  readonly port: number;
}

/** The sender or the receiver of a datagram. */
export interface RemoteInfo {
  /** Its address. */
  readonly host: string;
  /** Its port. */
  readonly port: number;
}

/** What a UDP socket calls. */
export interface DatagramHandlers {
  /** Called for each datagram, in the order of arrival. */
  message(bytes: Uint8Array, from: RemoteInfo): void;
  /** Called if the socket fails. It is then already closed. */
  error(error: Error): void;
}

/** An open UDP socket. */
export interface DatagramSocket {
  /** The address that is bound. */
  readonly host: string;
  /** The port that is bound. */
  readonly port: number;
  /**
   * Resolves when the system has accepted the datagram, which may still get lost. Rejects with the platform's
   * error.
   */
  send(bytes: Uint8Array, to: RemoteInfo): Promise<void>;
  /**
   * Joins a multicast group.
   * @param interfaceAddress - the address of the network interface that joins. @default the system chooses
   *   one
   * @throws the platform's error
   */
  addMembership(group: string, interfaceAddress?: string): void;
  /** Leaves a multicast group. */
  dropMembership(group: string, interfaceAddress?: string): void;
  /** Sets how many networks a multicast datagram may cross. The default is 1: only the local network. */
  setMulticastTtl(ttl: number): void;
  /** Sets whether this machine receives its own multicast datagrams, too. */
  setMulticastLoopback(on: boolean): void;
  /** Sends multicast datagrams through the network interface with this address. */
  setMulticastInterface(address: string): void;
  /** Idempotent. No handler is called afterwards. */
  close(): void;
}
