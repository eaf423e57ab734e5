import { trace } from '@opentelemetry/api';
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { actor } from '../../../src/index.ts';
import { Nodes } from '../../support/nodes.ts';
import type Traced from '../../support/pool/traced.ts';

const provider = new NodeTracerProvider();
let nodes: Nodes;
beforeAll(async () => {
  provider.register();
  nodes = await Nodes.open();
});
afterAll(async () => {
  await nodes.close();
  await provider.shutdown();
});

it('a worker continues the trace of a task and of a call, and passes it on', async () => {
  const node = await nodes.start();
  const other = await nodes.start();
  const pool = await node.pool<typeof Traced>(new URL('../../support/pool/traced.ts', import.meta.url), {
    size: 1,
  });
  const [pid] = pool.pids();
  const traceId = () => trace.getActiveSpan()?.spanContext().traceId;
  const here = node.spawn(actor('here', () => ({ traceId })));
  await trace.getTracer('test').startActiveSpan('test', async (span) => {
    const id = span.spanContext().traceId;
    expect(await pool.client().traceId()).toBe(id);
    expect(await node.call(pid!, 'traceId')).toBe(id);
    expect(await other.call(pid!, 'traceId')).toBe(id);
    expect(await pool.client().relay(here as never)).toBe(id);
    span.end();
  });
  expect(await pool.client().traceId()).toBe(undefined);
});
