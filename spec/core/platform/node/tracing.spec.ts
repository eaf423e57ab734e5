import { context, propagation, SpanKind, SpanStatusCode, trace } from '@opentelemetry/api';
import {
  InMemorySpanExporter,
  NodeTracerProvider,
  type ReadableSpan,
  SimpleSpanProcessor,
} from '@opentelemetry/sdk-trace-node';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { actor, at, entity, memory, type Node, type NodeOptions } from '../../../../src/index.ts';
import { useNodes } from '../../../support/nodes.ts';

const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
const tracer = trace.getTracer('test');

const spanId = () => trace.getActiveSpan()?.spanContext().spanId;

const Stock = actor('stock', (self) => {
  let seen: string | undefined = 'nothing';
  self.onMessage(() => {
    seen = spanId();
  });
  return {
    take: () => spanId(),
    takeLater: async () => {
      await new Promise(setImmediate);
      return spanId();
    },
    fail: () => {
      throw new RangeError('none left');
    },
    failLater: async () => {
      await new Promise(setImmediate);
      throw new RangeError('none left');
    },
    customer: () => propagation.getActiveBaggage()?.getEntry('customer')?.value,
    note: () => {
      seen = spanId();
    },
    seen: () => seen,
  };
});

const Shop = actor('shop', (self, stock: string) => ({
  order: async () => {
    await self.call(at<typeof Stock>(stock, 'stock'), 'takeLater');
    return spanId();
  },
}));

beforeAll(() => provider.register());
afterAll(() => provider.shutdown());

async function inSpan(run: () => Promise<unknown>): Promise<string> {
  return await tracer.startActiveSpan('test', async (span) => {
    await run();
    span.end();
    return span.spanContext().spanId;
  });
}

const handlers = () => exporter.getFinishedSpans().filter(({ name }) => name !== 'test');
const idOf = (span: ReadableSpan | undefined) => span?.spanContext().spanId;

describe('with the SDK of OpenTelemetry', () => {
  let a: Node;

  const nodes = useNodes();
  beforeEach(async () => {
    exporter.reset();
    a = await nodes.start();
    a.spawn(Stock, [], { name: 'stock' });
  });

  const another = async (options: NodeOptions = {}): Promise<Node> => {
    const node = await nodes.named('b', options);
    node.spawn(Stock, [], { name: 'stock' });
    return node;
  };

  it('a handler on the same node runs in a span below the span of its caller', async () => {
    let inHandler: unknown;
    const caller = await inSpan(async () => {
      inHandler = await a.call(at<typeof Stock>(a.name, 'stock'), 'take');
    });
    expect(handlers()).toMatchObject([
      {
        name: 'stock/take',
        kind: SpanKind.SERVER,
        status: { code: SpanStatusCode.UNSET },
        parentSpanContext: { spanId: caller },
      },
    ]);
    expect(inHandler).toBe(idOf(handlers()[0]));
  });

  it("a span has the attributes of OpenTelemetry's conventions for remote procedure calls", async () => {
    const b = await another();
    await inSpan(() => a.call(at<typeof Stock>(b.name, 'stock'), 'take'));
    expect(handlers()[0]?.attributes).toEqual({
      'rpc.system.name': 'beamish',
      'rpc.method': 'stock/take',
      'beamish.node': b.name,
    });
  });

  it.each([
    ['by default', {}],
    ['with payload etf', { payload: 'etf' }],
    ['with binaries as bytes', { binaries: 'bytes' }],
  ] as const)('calls inside of a handler continue the trace on other nodes, %s', async (_title, options) => {
    const b = await another(options);
    b.spawn(Shop, [a.name], { name: 'shop' });
    const shop = at<typeof Shop>(b.name, 'shop');
    // The first call is sent differently, because it also connects the nodes.
    for (const _call of ['first', 'second']) {
      exporter.reset();
      const caller = await inSpan(() => a.call(shop, 'order'));
      const [inner, outer] = handlers();
      expect(outer).toMatchObject({
        name: 'shop/order',
        parentSpanContext: { spanId: caller, isRemote: true },
      });
      expect(inner).toMatchObject({ name: 'stock/takeLater', parentSpanContext: { spanId: idOf(outer) } });
      expect(inner?.spanContext().traceId).toBe(outer?.spanContext().traceId);
    }
  });

  it('a call by pid with a long argument continues the trace too', async () => {
    const b = await another();
    const Length = actor('length', () => ({ of: (bytes: Uint8Array) => bytes.length }));
    const pid = b.spawn(Length);
    const bytes = new Uint8Array(1_000_000).fill(200);
    const caller = await inSpan(async () => expect(await a.call(pid, 'of', bytes)).toBe(1_000_000));
    expect(handlers()).toMatchObject([{ name: 'length/of', parentSpanContext: { spanId: caller } }]);
  });

  it('baggage arrives on other nodes', async () => {
    const b = await another();
    const baggage = propagation.createBaggage({ customer: { value: 'Ada & co: 5' } });
    await inSpan(() =>
      context.with(propagation.setBaggage(context.active(), baggage), async () =>
        expect(await a.call(at<typeof Stock>(b.name, 'stock'), 'customer')).toBe('Ada & co: 5'),
      ),
    );
  });

  it('a trace continues on other nodes even if the program has registered no propagator', async () => {
    const b = await another();
    propagation.disable();
    try {
      const caller = await inSpan(() => a.call(at<typeof Stock>(b.name, 'stock'), 'take'));
      expect(handlers()).toMatchObject([{ parentSpanContext: { spanId: caller } }]);
    } finally {
      trace.disable();
      context.disable();
      provider.register();
    }
  });

  it('the span of a handler that throws has the error', async () => {
    for (const method of ['fail', 'failLater'] as const) {
      exporter.reset();
      const pid = a.spawn(Stock);
      await inSpan(() => expect(a.call(pid, method)).rejects.toThrow('none left'));
      expect(handlers()).toMatchObject([
        {
          status: { code: SpanStatusCode.ERROR, message: 'none left' },
          attributes: { 'error.type': 'RangeError' },
          events: [{ name: 'exception', attributes: { 'exception.type': 'RangeError' } }],
        },
      ]);
    }
  });

  it('a handler may return a lazy query, which runs once, inside of the span', async () => {
    const runs: unknown[] = [];
    const Table = actor('table', () => ({
      find: () => ({
        // biome-ignore lint/suspicious/noThenProperty: query builders have this method
        then: (...callbacks: Parameters<Promise<number>['then']>) => {
          runs.push(spanId());
          return Promise.resolve(7).then(...callbacks);
        },
      }),
    }));
    const pid = a.spawn(Table);
    await inSpan(async () => expect(await a.client(Table, pid).find()).toBe(7));
    expect(runs).toEqual([idOf(handlers()[0])]);
  });

  it('without an active span, handlers start no span', async () => {
    const b = await another();
    for (const node of [a, b])
      expect(await a.call(at<typeof Stock>(node.name, 'stock'), 'take')).toBe(undefined);
    expect(exporter.getFinishedSpans()).toEqual([]);
  });

  it('each attempt of a step is a span in the trace that has started its task, also after a restart', async () => {
    const stock = at<typeof Stock>(a.name, 'stock');
    const Order = entity('order', { state: { isPaid: false }, storage: memory() }, (self) => {
      const task = self.task('fulfil', async ({ step, until }) => {
        await until('payment', ({ isPaid }) => isPaid);
        await step(
          'ship',
          ({ attempt }) => (attempt === 1 ? Promise.reject(new Error('busy')) : self.call(stock, 'take')),
          { backoff: 0 },
        );
      });
      return { place: () => task.start(), pay: () => (self.state.isPaid = true), status: () => task.status };
    });
    const first = await another({ entities: [Order] });
    await inSpan(() => first.call(Order('1'), 'place'));
    await first.stop();
    const second = await another({ entities: [Order] });
    await second.call(Order('1'), 'pay');
    await expect.poll(() => second.call(Order('1'), 'status')).toBe('done');

    const [place, failed, take, shipped] = handlers();
    expect(handlers()).toHaveLength(4);
    for (const [index, span] of [failed!, shipped!].entries()) {
      expect(span.name).toBe('order/fulfil/ship');
      expect(span.parentSpanContext?.spanId).toBe(idOf(place));
      expect(span.attributes).toMatchObject({ 'beamish.key': '1', 'beamish.attempt': index + 1 });
    }
    expect([failed!.status.code, shipped!.status.code]).toEqual([SpanStatusCode.ERROR, SpanStatusCode.UNSET]);
    expect(take!.parentSpanContext?.spanId).toBe(idOf(shipped));
  });

  it('a child, a queued child and a send on another node are in the trace of their parent', async () => {
    const storage = memory();
    const Child = entity('child', { state: {}, storage }, (self) => {
      const task = self.task('work', ({ step }) => step('do', () => {}), { overlap: 'queue' });
      return { run: () => task.run(), note: () => {} };
    });
    const Parent = entity('parent', { state: {}, storage }, (self) => {
      const task = self.task('lead', async ({ call, update }) => {
        await Promise.all([1, 2].map(() => call('ask', Child('1')).run()));
        update('tell', () => self.outbox(Child('of-task')).note());
      });
      return {
        start() {
          task.start();
          self.outbox(Child('of-method')).note();
        },
      };
    });
    const b = await another({ entities: [Parent] });
    await (await nodes.named('c', { entities: [Child] })).connect(b.name);
    await inSpan(() => b.call(Parent('1'), 'start'));
    const pathOf = (span: ReadableSpan | undefined): string[] =>
      span
        ? [...pathOf(handlers().find((one) => idOf(one) === span.parentSpanContext?.spanId)), span.name]
        : [];
    const paths = () =>
      handlers()
        .filter(({ name }) => /\/(do|note)$/.test(name))
        .map((span) => pathOf(span).join(' > '))
        .sort();
    await expect
      .poll(paths, { timeout: 10_000 })
      .toEqual([
        'parent/start > child/note',
        'parent/start > child/note',
        ...Array(2).fill('parent/start > parent/lead/ask > child/run > child/work/do'),
      ]);
    expect(new Set(exporter.getFinishedSpans().map((span) => span.spanContext().traceId)).size).toBe(1);
  });

  it('casts and messages are handled outside of all spans', async () => {
    const stock = at<typeof Stock>(a.name, 'stock');
    await inSpan(async () => a.cast(stock, 'note'));
    expect(await a.call(stock, 'seen')).toBe(undefined);
    await inSpan(async () => a.send(stock, 'hello'));
    expect(await a.call(stock, 'seen')).toBe(undefined);
  });
});
