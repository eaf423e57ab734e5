import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { resolver } from '../../../../src/core/platform/node/resolver.ts';
import { streams } from '../../../../src/core/platform/node/streams.ts';
import { needsLoopback } from '../../../support/loopback.ts';
import { keepErrorsOf } from '../../../support/output.ts';
import { Recorded } from '../../../support/platform/streams-suite.ts';

/** A program that listens. Its queue for connections that it has not accepted yet is very short. */
const LISTENER = `
const server = require('node:net').createServer();
server.listen({ host: '127.0.0.2', port: 0, backlog: 1 }, () => console.log(server.address().port));`;

afterEach(() => void vi.restoreAllMocks());

// The tests rely on how Linux treats a full queue of connections.
const addresses = process.platform === 'linux' ? await needsLoopback('127.0.0.2') : { skip: true };

describe('a host with two addresses', addresses, () => {
  it('is reached at the slow address if the other address refuses the connection', {
    tags: 'slow',
  }, async () => {
    const child = spawn(process.execPath, ['-e', LISTENER], { stdio: ['ignore', 'pipe', 'pipe'] });
    keepErrorsOf(child);
    onTestFinished(() => void child.kill('SIGKILL'));
    const port = Number((await once(child.stdout, 'data'))[0]);
    // The suspended program accepts no connection. When its queue is full, Linux drops the first packet of each new connection.
    child.kill('SIGSTOP');
    for (let i = 0; i < 2; i++) {
      const filler = connect(port, '127.0.0.2');
      onTestFinished(() => void filler.destroy());
      await once(filler, 'connect');
    }
    vi.spyOn(resolver, 'lookup').mockResolvedValue(['127.0.0.2', '127.0.0.3']);
    const connecting = streams.connect({ host: 'far', port });
    // After 600 ms, `connect` has also tried the second address.
    await sleep(600);
    child.kill('SIGCONT');
    const { stream } = new Recorded(await connecting);
    expect(stream.remoteHost).toBe('127.0.0.2');
    stream.destroy();
  });

  it('cannot be reached if both addresses refuse the connection', async () => {
    vi.spyOn(resolver, 'lookup').mockResolvedValue(['127.0.0.2', '127.0.0.3']);
    await expect(streams.connect({ host: 'far', port: 1 })).rejects.toMatchObject({
      message: 'cannot connect to far, port 1: ECONNREFUSED',
      cause: { code: 'ECONNREFUSED' },
    });
  });
});
