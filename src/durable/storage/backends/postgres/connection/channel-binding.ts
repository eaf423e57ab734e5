/**
 * Follows `channel_binding=require`. `pg` binds a login to the TLS channel if the server offers that, but
 * otherwise logs in as the server asks, even with a plain password. This file can go when `pg` insists.
 */
import pg from 'pg';
import { Diagnosed } from './failure.ts';

const unbound = (): Diagnosed =>
  new Diagnosed(
    'channel_binding=require demands a login with SCRAM-SHA-256-PLUS, which the server does not offer',
    'Give the role a SCRAM password, and use scram-sha-256 in pg_hba.conf, or remove the parameter',
  );

function insist(connection: pg.Connection): void {
  const refuse = (): void => {
    // A server that asks for no password may have sent this message already.
    connection.removeAllListeners('readyForQuery');
    // The listeners of `pg` run after ours, and so can send nothing.
    connection.stream.destroy();
    connection.emit('error', unbound());
  };
  connection
    .on('authenticationCleartextPassword', refuse)
    .on('authenticationMD5Password', refuse)
    .on('authenticationSASL', ({ mechanisms }: { readonly mechanisms: readonly string[] }) => {
      if (!mechanisms.includes('SCRAM-SHA-256-PLUS')) refuse();
    })
    .on('authenticationOk', refuse)
    // `pg` checks the server's proof in this message.
    .on('authenticationSASLFinal', () => connection.off('authenticationOk', refuse));
}

export function withChannelBinding(config: pg.PoolConfig): pg.PoolConfig {
  class Client extends ((config.Client ?? pg.Client) as typeof pg.Client) {
    constructor(settings?: pg.ClientConfig) {
      super(settings);
      insist(this.connection);
    }
  }
  return { ...config, enableChannelBinding: true, Client };
}
