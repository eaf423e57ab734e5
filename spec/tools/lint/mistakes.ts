/** Programs with one mistake each, by the rule that finds it and a part of the cure in its message. */
import { inBody, inSetup } from './linters.ts';

export const inMethod = (code: string, setup = ''): string =>
  inSetup(
    `const job = self.task('job', work), rows = self.table('rows'); ${setup}; return { async go(x) { ${code} } };`,
  );

export const MISTAKES: readonly (readonly [rule: string, cure: string, programs: readonly string[]])[] = [
  [
    'replay',
    'Write update(',
    [
      inBody('return new Date();'),
      inBody('return Math.log(Math.random());'),
      inBody('const { now } = globalThis.Date; return now();'),
      inBody('return items.map(() => crypto.randomUUID());'),
      inBody("await scope('a', () => Date.now());"),
      inBody("await limit(() => sleep('a', Math.random()));"),
      inBody('if (self.state.vip) return;'),
      inBody("await call('a', to).log(Date.now());"),
      "import { entity } from './beamish.js'; entity('a', options, (me) => me.task('a', () => Date.now()));",
      `import { v4 as id } from 'uuid'; ${inBody('return id();')}`,
      `const a = (n) => (n ? b(n) : Date.now()), b = (n) => a(n - 1); ${inBody('return b(3);')}`,
      `const clock = { read() { return Date.now(); } }; ${inBody('return clock.read();')}`,
      `function body() { return Date.now(); } ${inSetup("self.task('a', body);")}`,
      `const bodyWith = (bank) => () => Date.now(); ${inSetup("self.task('a', bodyWith(bank));")}`,
      "import { entity as define } from 'beamish'; const setup = (me) => me.task('a', () => Date.now()); define('a', { state }, setup);",
      "const b = require('beamish'); b.singleton('a', options, ({ task }) => task('a', () => Date.now()));",
      "export const addJob = (self) => self.task('a', (c) => c.sleep('a', Math.random()));",
    ],
  ],
  [
    'replay',
    'timeout',
    [inSetup("const late = (s) => Date.now() > s.due; self.task('a', (c) => c.until('a', late));")],
  ],
  [
    'replay',
    'await step(',
    [
      inBody('mailer.send().then(a).catch(b);'),
      inBody('void notify();'),
      `import http from 'axios'; ${inBody('await http.post(url);')}`,
    ],
  ],
  ['replay', 'await sleep(', [inBody('await new Promise((done) => setTimeout(done, 5));')]],
  ['replay', 'await call(', [inBody('await self.client(to).add();')]],
  [
    'replay',
    'assign it in the body',
    [
      inBody("let a; update('a', (s) => ({ a } = s)); return a;"),
      inBody("const seen = new Set(), run = step; await run('a', () => seen.add(1)); return seen;"),
      inBody("let n = 0; const count = () => n++; await step('a', count); return n;"),
      inBody("const order = await step('a', f); await step('b', () => { order.id = 1; }); return order;"),
      inBody("const { all } = { all: [] }; update('a', () => { all.push(1); }); return all;"),
      `const add = (list) => list.push(1); ${inBody("const all = []; await step('a', () => add(all)); return all;")}`,
    ],
  ],
  [
    'replay',
    'store it in update()',
    [
      inBody("await step('a', () => { const { items } = self.state; items.push(1); });"),
      inBody("await step('a', () => { self.state = {}; });"),
      inBody("const retried = (fn) => step('a', fn); await retried(() => delete self.state.a);"),
    ],
  ],
  [
    'waits',
    'Return that result',
    [
      inMethod('const run = job.run(); await run;'),
      inMethod('return job.run().then(f);'),
      inMethod('return await job.run();'),
      inMethod('try { return await job.run(); } catch { return 0; }'),
      inMethod('await tasks.job.run();', 'const tasks = { job }'),
    ],
  ],
  [
    'waits',
    'Write await',
    [
      inSetup("self.task('a', (context) => { const { sleep: nap } = context; nap('a', 1); });"),
      inBody("const ok = until('a', f); if (!ok) return;"),
      inBody("step('a', f); await step('b', f);"),
      inBody("call('a', to).ship();"),
      inBody("const nap = () => sleep('a', 1); nap();"),
    ],
  ],
  [
    'waits',
    'for…of',
    [
      inBody('const send = async (to) => { await step(to, f); }; all.forEach(send);'),
      inBody('await all.map((to) => step(to, f));'),
    ],
  ],
  [
    'waits',
    'overlap',
    [
      inMethod('void job.start(x);'),
      inMethod('if (self.state.open) job.start(x);'),
      inMethod('job.start(x); return job.status;'),
    ],
  ],
  [
    'waits',
    'inside scope(',
    [
      inBody("const child = call('a', to).ship(); await Promise.race([child, sleep('b', 1)]);"),
      inBody('const asks = all.map((one) => step(one, f)); await Promise.any(asks);'),
      inBody("const limited = (work) => Promise.race([work, sleep('b', 1)]); await limited(step('a', f));"),
    ],
  ],
  [
    'waits',
    'inside the try',
    [
      inBody(
        "const all = []; all.push(step('a', f)); try { await Promise.all(all); } finally { await scope('u', () => update('b', () => self.outbox(to).undo()), { shield: true }); }",
      ),
      inBody(
        "await scope('s', async () => { try { await Promise.all([step('a', f), step('b', f)]); } catch (e) { if (e.code !== 'NO') throw e; await step('c', f); } });",
      ),
    ],
  ],
  [
    'errors',
    'shield: true',
    [
      inBody(
        "const undo = () => step('b', f); try { await step('a', f); } catch (e) { await undo(); throw e; }",
      ),
      inBody(
        "const undo = []; try { await step('a', f); undo.push(() => step('b', f)); } catch (e) { for (const one of undo.reverse()) await one(); throw e; }",
      ),
      inBody(
        "try { await step('a', f); } finally { await scope('u', () => step('b', f), { shield: false }); }",
      ),
      inBody("await step('a', f).finally(() => step('b', f));"),
      inBody(
        "await Promise.all(all.map(async () => { try { await sleep('a', 1); } catch (e) { if (e instanceof TaskCancelledError) await step('b', f); throw e; } }));",
      ),
    ],
  ],
  [
    'errors',
    'throw error',
    [
      inBody("await step('a', f).catch(() => null);"),
      inBody("try { await step('a', f); } catch (e) { switch (e.code) { case 'FATAL': throw e; } }"),
      inBody("for (const n of all) try { await step('a', f); } catch (e) { if (n === 3) throw e; }"),
      inBody("try { await step('a', f); } catch (e) { if (e.code === 'FATAL') throw e; }"),
      inBody(
        "const attempt = async (fn) => { try { return await fn(); } catch { return null; } }; await attempt(() => step('a', f));",
      ),
    ],
  ],
  ['errors', 'Write scope(', [inBody("await Promise.allSettled([step('a', f)]);")]],
  [
    'errors',
    'error.code',
    [
      `class No {} const isNo = (e) => e.cause instanceof No; ${inBody("try { await step('a', f); } catch (e) { if (!isNo(e)) throw e; }")}`,
      `import { No, Card } from './card.js'; ${inBody("try { await call('a', Card(1)).pay(); } catch (e) { if (!(e instanceof No)) throw e; }")}`,
    ],
  ],
  [
    'unstored',
    'field of self.state',
    [inMethod('seen.add(x);', 'const seen = new Set()'), inMethod('last = x;', 'let last')],
  ],
  ['unstored', 'each time', [inMethod('return cart.total;', 'const cart = self.state.cart')]],
  [
    'unstored',
    'set()',
    [inMethod('(await rows.get(x)).n++;'), inMethod('const row = await rows.get(x); row.n++; return row.n;')],
  ],
  ['unstored', 'inside update()', [inBody("const items = update('a', (s) => s.items); items.push(1);")]],
  [
    'unstored',
    'self.alarm()',
    [
      inMethod('setTimeout(expire, 5);', 'const expire = () => self.commit(() => job.start())'),
      inMethod('load().then((a) => (self.state.a = a));'),
      inMethod('refresh();', 'async function refresh() { self.state.a = await load(); }'),
    ],
  ],
  [
    'unstored',
    'Await or return',
    [
      inBody("await step('a', () => { mailer.send(to); });"),
      `async function send() {} ${inBody("await step('a', async () => { send(); });")}`,
    ],
  ],
  [
    'unstored',
    'Make the default null',
    [
      "entity('a', { state: { at: Date.now() } }, () => ({}));",
      "const initial = () => ({ id: crypto.randomUUID() }), state = initial(); entity('a', { state }, () => ({}));",
    ],
  ],
  ['unstored', 'into the option state', [inSetup('self.state.all = [];'), inSetup('self.state.score = 0;')]],
  [
    'unstored',
    'Count in self.state',
    [
      `let next = 1; ${inMethod('self.state.number = next++;')}`,
      `let last = 0; ${inMethod("last += 1; const id = 'n' + last; rows.set(id, x);")}`,
    ],
  ],
  [
    'unstored',
    'before the throw',
    [
      inMethod('if (x) { self.state.failures++; throw new No(); }'),
      inMethod('try { await load(); } catch (e) { rows.set(x, e.message); throw e; }'),
    ],
  ],
  [
    'once',
    'Replace the step',
    [
      inBody("await step('a', () => app.node.client(Account(to)).add());"),
      inBody("const other = self.client(to, { retry: true }); await step('a', () => other.add());"),
    ],
  ],
  [
    'once',
    'self.outbox()',
    [
      inMethod(
        'debit(); await credit();',
        'const debit = () => self.state.a--, credit = () => self.client(to).add()',
      ),
      inMethod('rows.delete(x); await self.client(to).add();'),
    ],
  ],
];
