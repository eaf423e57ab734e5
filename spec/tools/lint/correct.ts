import { inBody, inSetup } from './linters.ts';
import { inMethod } from './mistakes.ts';

const inCatch = (code: string): string =>
  inBody(`try { await step('a', f); } catch (e) { ${code} } await step('z', f);`);

/** Twenty helpers that all call each other. */
const RECURSIVE = Array.from({ length: 20 }, (_, index) => `log${index}(e)`)
  .map((head, _, all) => `function ${head} { if (more()) { ${all.join(';')} } }`)
  .join('\n');

/** Programs that resemble a mistake. */
export const CORRECT: readonly string[] = [
  inBody('console.log(Date.now()); return new Date(5);'),
  inBody("const Date = update('a', f); return Date.now();"),
  inBody("const load = () => fetch(url); await step('a', load);"),
  inBody("await step('a', withRetries(() => fetch(url)));"),
  inBody("const tools = { a: () => fetch(url) }; await step('a', () => tools[name]());"),
  `const timed = (fn) => fn(); ${inBody("await timed(() => step('a', () => timed(() => fetch(url))));")}`,
  `const stamp = (at = Date.now()) => at; ${inBody("return stamp(update('a', () => stamp()));")}`,
  `const sum = (all) => { let n = 0; all.forEach((x) => (n += x)); return n; }; ${inBody("sum(a); await step('a', () => sum(b));")}`,
  `const add = (list) => list.push(1); ${inBody("add([]); update('a', (s) => add(s.items));")}`,
  inBody("let tries = 0; await step('a', () => send(tries++));"),
  inBody("const db = open(); await step('a', () => db.delete(1)); await step('b', () => db.set(1));"),
  inBody("const git = open(); await step('a', () => git.commit()); await step('b', () => git.push());"),
  inBody("await step('a', () => self.commit(() => self.state.progress++));"),
  inBody("await step('a', () => { const all = [...self.state.items]; all.push(1); return all; });"),
  inBody("const a = step('a', f); a.catch(() => {}); void remind({ sleep }); await a;"),
  inBody("const timer = sleep('a', 1); await step('b', f); await timer;"),
  inBody("const ms = await step('a', f); await Promise.race([sleep('b', ms), until('c', f)]);"),
  inBody(
    "const [ms] = await Promise.all([step('a', f)]); await Promise.race([sleep('b', ms), until('c', f)]);",
  ),
  inBody("const a = step('a', f); const text = await a; try { JSON.parse(text); } catch {}"),
  inBody("const race = () => Promise.race([step('a', f), step('b', f)]); await scope('s', race);"),
  inBody("await scope('s', () => Promise.allSettled([step('a', f)]));"),
  inBody(
    "try { await Promise.all([step('a', f), step('b', f)]); } finally { await scope('u', () => step('c', f), { shield: true }); }",
  ),
  inBody(
    "await step('a', async () => { try { await Promise.race([a(), b()]); } catch (e) { return e instanceof No; } });",
  ),
  inBody(
    "const safe = { shield: true }, shielded = (fn) => scope('u', fn, safe); try { await step('a', f); } finally { await shielded(() => step('b', f)); }",
  ),
  inBody(
    "await scope('s', async () => { try { await step('a', f); } finally { await step('b', f); } }, { shield: true });",
  ),
  inBody("try { await step('a', f); } catch { await scope('u', () => step('b', f), { shield: true }); }"),
  inBody(
    "try { await step('a', f); } finally { try { await step('b', f); } catch (e) { if (e instanceof TaskCancelledError) await step('c', f); throw e; } }",
  ),
  inBody("try { if (await step('a', f)) throw new No(); } catch (e) { if (!(e instanceof No)) throw e; }"),
  inBody("let failure; try { await step('a', f); } catch (e) { failure = e; } if (failure) throw failure;"),
  inBody(
    "const left = update('a', (s) => s.items); while (left.length) { await step('b', f); left.shift(); }",
  ),
  inCatch("if (e?.code === 'TaskCancelledError') throw e; await sleep('b', 1);"),
  inCatch("if (e instanceof ReplyError && e.code === 'NO') await step('b', f); else throw e;"),
  ...['e', "typeof e === 'object' && e !== null", "e instanceof Error && 'code' in e"].map((guard) =>
    inCatch(`if (${guard} && e.code === 'TaskCancelledError') throw e; await step('b', f);`),
  ),
  inCatch("switch (e.code) { case 'TaskCancelledError': throw e; default: await step('b', f); }"),
  inCatch("switch (e.code) { case 'TaskCancelledError': case 'NO': throw e; } await step('b', f);"),
  `${RECURSIVE} ${inCatch('log0(e); throw e;')}`,
  inCatch("const { code } = e; if (code !== 'NO') throw e; await step('b', f);"),
  inCatch("if (!['A', 'B'].includes(e.code)) throw e; await step('b', f);"),
  inCatch("switch (e.code) { case 'NO': await step('b', f); break; default: throw e; }"),
  inCatch("if (e instanceof TaskCancelledError) await step('b', f); throw e;"),
  `function pass(e) { if (e instanceof TaskCancelledError) throw e; } ${inCatch("pass(e); await step('b', f);")}`,
  inCatch("update('end', (s) => (s.isCancelled = e instanceof TaskCancelledError));"),
  inBody("await step('a', f).then((a) => void seen.push(a));"),
  inCatch("await scope('u', () => step('b', f), { shield: true }); await sleep('c', 1); return;"),
  inMethod('return job.run(x);'),
  inBody("void step('a', f); void logger.info('x'); await sleep('b', 1);"),
  ...['o.n = 1', 'o.all ??= []; o.all.push(1)'].map(
    (change) =>
      `const norm = (o) => { ${change}; }; ${inMethod('norm(self.state);', "self.task('a', (c) => c.step('a', () => norm({})))")}`,
  ),
  `const norm = (o) => { o.n = 1; }; ${inMethod('norm(self.state);', "self.task('a', (c, order) => c.step('a', () => norm(order)))")}`,
  ...['console.log(1)', 'fs.rmSync(path)', 'sent.push(1)', 'await send()', 'void send()', 'local()'].map(
    (code) => inBody(`const local = () => 1; await step('a', async () => { ${code}; });`),
  ),
  inBody(
    "await step('a', () => redis.client('list').then(f)); await step('b', () => sdk.client(options()).get());",
  ),
  inBody("await step('a', ({ idempotencyKey }) => node.client(Account(to), { idempotencyKey }).add());"),
  "entity('a', { state: { at: new Date(0) }, upgrade: () => ({ at: new Date() }) }, () => ({}));",
  inSetup('self.state.all ??= []; self.state.owner = key;'),
  inSetup('if (isNew()) self.state.all = [];'),
  inSetup('resend(self.state.pending); self.state.pending = [];'),
  inMethod('reset();', 'function reset() { self.state.all = []; }'),
  `let hits = 0; ${inMethod('hits++; self.state.clicks++; return hits;')}`,
  inMethod('self.state.a -= x; if (self.state.a < 0) throw new No();'),
  inMethod('self.state.failures++; await self.save(); throw new No();'),
  inMethod('self.state.tries++; if (x) return; throw new No();'),
  inMethod('try { fail(); } catch {}', 'function fail() { self.state.failures++; throw new No(); }'),
  inMethod('job.start(); return job.start(x);'),
  inMethod("if (job.status === 'idle') job.start(x);"),
  inMethod('if (self.state.placed) return; self.state.placed = true; job.start(x);'),
  inMethod('await server.run(); server.start(x);', 'const server = make()'),
  inMethod('socket ??= connect(); feed.push(x);', "let socket; const feed = self.feed('a')"),
  inMethod('return names.get(x);', 'const names = new Map(); all.forEach((one) => names.set(one, 1))'),
  inMethod('const { items } = self.state; items.push(x);'),
  inMethod('const row = await rows.get(x); row.n++; rows.set(x, row);'),
  inMethod('const row = await rows.get(x); const item = row.items.find(f); item.n++; rows.set(x, row);'),
  inMethod('await load().then((a) => (self.state.a = a));'),
  inMethod('self.state.price = await self.client(to).price();'),
  inMethod('if (x) { self.state.a++; return; } await self.client(to).add();'),
  inMethod('self.state.a++; await self.save(); await self.client(to).report();'),
  inBody("await step('a', ({ idempotencyKey }) => self.client(to, { idempotencyKey }).add());"),
  inSetup('setInterval(() => self.commit(() => self.state.ticks++), 5);'),
  inSetup(
    "self.task('a', (task) => tell(task, parts(self))); function tell({ update }, { feed }) { update('a', () => void feed.push(1)); update('b', () => { feed.push(2); }); }",
  ),
  ...["self.feed('a')", 'parts.feed'].map((feed) =>
    inSetup(
      `self.task('a', (task) => tell(task, { feed: ${feed} })); function tell({ update }, { feed }) { update('a', () => void feed.push(1)); update('b', () => { feed.push(2); }); }`,
    ),
  ),
  inMethod('feeds.a.push(x);', "const feeds = { a: self.feed('a') }"),
  inSetup('let a = { ...a, next: tree }; while (a) a = a.next ?? a.left;'),
];

/** Programs without a durable entity. */
export const UNRELATED: readonly string[] = [
  "gulp.task('a', async ({ step, sleep }) => { sleep('a', Date.now()); });",
  "const self = this; self.task('a', (done) => done(Date.now()));",
  "const job = queue.task('a', () => fetch(url)); job.start(1); await job.run();",
  "inngest.createFunction({ id: 'task' }, {}, async ({ step }) => { step.sleep('a', Date.now()); });",
  `import { entity } from 'a-game'; ${inMethod('n++;', 'let n = 0')}`,
  `function entity() {} ${inMethod('n++;', 'let n = 0')}`,
  "entity('a', {}, (self) => { let n = 0; self.onSave(() => n); return { add: () => n++ }; });",
  "import { options } from './a.js'; entity('a', options, (self) => { let n = 0; self.onSave(() => n); return { add: () => n++ }; });",
  "import { singleton } from './di.js'; import options from './a.js'; singleton('db', options, () => { let n = 0; return { add: () => n++ }; });",
  "import { entity } from './game.js'; entity('a', { state: 'idle' }, (e) => { let n = e.x; return { add: () => n++ }; });",
  "actor('task', (self) => { let n = 0; return { add: () => n++ }; });",
  `${inBody('')} async function other({ step, sleep }) { try { await step('a', f); } catch {} sleep('a', Date.now()); }`,
];
