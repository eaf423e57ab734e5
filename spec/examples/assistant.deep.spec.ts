/** Installs examples/assistant from the packed package as its guide says, builds it, and uses it in Chromium. */
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { json } from 'node:stream/consumers';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { WebSocket } from 'ws';
import { connect } from '../../src/bridges/browser/index.ts';
import { draw, launchBrowser, paleTexts } from '../support/browser.ts';
import { needs } from '../support/needs.ts';
import { unpackInto } from '../support/packed.ts';
import { freePort } from '../support/ports.ts';
import { open } from '../support/served.ts';
import { answers, type Running, WebApp } from '../support/web-app.ts';

/** A provider that says a word only when the test wants it. */
async function startModel() {
  const requests: { response: ServerResponse; body: unknown }[] = [];
  const server = createServer(async (request, response) => {
    requests.push({ body: await json(request), response });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  let taken = 0;
  const current = () => requests[taken - 1]!;
  const send = (choice: object) =>
    current().response.write(`data: ${JSON.stringify({ choices: [choice] })}\n\n`);
  const end = (reason = 'stop') => {
    send({ delta: {}, finish_reason: reason });
    current().response.end('data: [DONE]\n\n');
  };
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** Waits for exactly one more request. */
    async asked() {
      await expect.poll(() => requests.length).toBe(++taken);
      return current();
    },
    say: (content: string) => send({ delta: { content } }),
    end,
    mail(...texts: string[]) {
      for (const [index, text] of texts.entries()) {
        const call = { name: 'sendMail', arguments: JSON.stringify({ to: 'team@example.com', text }) };
        send({ delta: { tool_calls: [{ index, id: `call-${index}`, function: call }] } });
      }
      end('tool_calls');
    },
  };
}

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

async function ask(page: Page, text: string): Promise<void> {
  await page.getByLabel('Question').fill(text);
  await button(page, 'Ask').click();
}

const isOnScreen = (page: Page, text: string) =>
  page.getByText(text, { exact: true }).evaluate((element) => {
    const { x, y, height } = element.getBoundingClientRect();
    return element.contains(element.ownerDocument.elementFromPoint(x + 10, y + height / 2));
  });

it('the assistant works in development and in a production build', needs('Chromium'), async () => {
  const [app, model, browser] = [await WebApp.create(), await startModel(), await launchBrowser()];
  onTestFinished(() => browser.close());
  const installed = await unpackInto(dirname(app.folder));
  cpSync(join(installed, 'examples/assistant'), app.folder, { recursive: true });
  await app.run('npm pack ../node_modules/beamish');
  await app.run('npm install --no-audit --no-fund --prefer-offline');
  expect(await app.run('npm run build')).not.toMatch(/warn/i);
  await app.run('npx tsc');
  await app.run('npm test');

  const ports = { PORT: await freePort(), LIVE_PORT: await freePort(), ERL_EPMD_PORT: await freePort() };
  const origin = `http://localhost:${ports.PORT}`;
  const servers: Running[] = [];
  const start = () => servers.push(app.start('npm start', { ...ports, MODEL_URL: model.url, MODEL: 'test' }));
  const restart = async (signal: NodeJS.Signals) => {
    await servers.at(-1)!.end(signal);
    start();
  };
  const mails = () => servers.flatMap((server) => server.output().match(/^mail .*/gm) ?? []);
  start();
  await answers(origin);

  const first = await open(browser, origin);
  const second = await open(browser, first.url());
  const pages = [first, second];
  const errors: string[] = [];
  for (const page of pages) {
    page.context().setDefaultTimeout(60_000);
    page.on('pageerror', (error) => errors.push(error.message));
  }
  const shows = async (...texts: string[]) => {
    for (const page of pages)
      await expect.poll(() => page.locator('article').allTextContents()).toEqual(texts);
  };
  const newChat = async () => {
    await first.goto(origin);
    await second.goto(first.url());
  };

  // Two windows get the answer once, through a refresh, a time offline, a crash and a deploy.
  await ask(first, 'Tea?');
  await model.asked();
  model.say('Boil ');
  await shows('Tea?', 'Boil');
  await first.reload();
  await second.context().setOffline(true);
  model.say('fresh water, ');
  await first.getByText('Boil fresh water,').waitFor();
  await second.context().setOffline(false);
  model.say('and pour');
  await shows('Tea?', 'Boil fresh water, and pour');
  for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
    await restart(signal);
    await model.asked();
    model.say(`After ${signal}`);
    await shows('Tea?', `After ${signal}`);
  }
  model.end();

  // The other window starts a turn, and this one stops it.
  await ask(second, 'Coffee?');
  const closed = once((await model.asked()).response, 'close');
  model.say('Grind');
  await shows('Tea?', 'After SIGTERM', 'Coffee?', 'Grind');
  await button(first, 'Stop').click();
  await closed;
  await first.reload();
  await shows('Tea?', 'After SIGTERM', 'Coffee?', 'GrindStopped');

  // A model that breaks off, refuses or hangs up ends the turn after three attempts.
  await newChat();
  await ask(first, 'Milk?');
  const { response } = await model.asked();
  model.say('Half');
  await shows('Milk?', 'Half');
  response.end();
  (await model.asked()).response.writeHead(500).end();
  (await model.asked()).response.destroy();
  await shows('Milk?', 'The model has failed. Ask again.');

  // Each call of a tool waits for its own approval, also through a crash.
  class FromPage extends WebSocket {
    constructor(url: string, protocols?: string | string[]) {
      super(url, protocols, { origin });
    }
  }
  const live = connect(`ws://localhost:${ports.LIVE_PORT}/live`, { WebSocket: FromPage });
  onTestFinished(() => live.close());
  const conversation = live.conversation(new URL(first.url()).pathname.slice(1));
  await ask(first, 'Write two mails.');
  await model.asked();
  model.mail('One', 'Two');
  await button(second, 'Deny').first().click();
  await first.getByText('Mail denied').waitFor();
  await button(first, 'Allow').waitFor();
  for await (const chunk of conversation.answer()) {
    if (chunk.type !== 'tool-approval-request') continue;
    await conversation.decide(chunk.approvalId, true); // A late click for the first mail.
    break;
  }
  await restart('SIGKILL');
  await answers(origin);
  await first.reload();
  await button(first, 'Allow').waitFor();
  expect(await paleTexts(first)).toEqual([]);
  expect(mails()).toEqual([]);
  await button(first, 'Allow').click();
  expect(JSON.stringify((await model.asked()).body)).toMatch(/denied.*The mail is sent/);
  await restart('SIGKILL');
  await model.asked();
  model.mail('Three');
  await second.getByText('Three').waitFor();
  await button(second, 'Stop').click();
  await first.getByText('Stopped').waitFor();
  expect(await button(first, 'Allow').count()).toBe(0);
  expect(mails()).toEqual([expect.stringContaining('Two')]);
  await ask(first, 'Thanks.');
  expect(JSON.stringify((await model.asked()).body)).toMatch(/Three.*denied.*Thanks/);

  // Markdown is rendered, and runs or loads nothing.
  model.say(
    `**bold** <b>raw</b> [bad](javascript:alert(1)) [good](${origin}/good) ![pixel](${origin}/pixel)\n\n`,
  );
  const answer = first.locator('article').last();
  await answer.locator('strong').waitFor();
  expect(await answer.textContent()).toBe('bold <b>raw</b> bad good [pixel]');
  expect(await answer.locator('a, b, img').allTextContents()).toEqual(['good']);

  // The list follows the newest text, unless the user has scrolled up.
  model.say(`\`\`\`\n${'wide '.repeat(99)}\n\`\`\`\n\n${'Line\n\n'.repeat(40)}Newest\n\n`);
  await expect.poll(() => isOnScreen(first, 'Newest')).toBe(true);
  expect(await isOnScreen(first, 'Stop')).toBe(true);
  expect(await first.locator('main').evaluate((main) => main.scrollWidth - main.clientWidth)).toBe(0);
  await first.mouse.move(200, 200);
  await first.mouse.wheel(0, -9_999);
  await expect.poll(() => isOnScreen(first, 'Milk?')).toBe(true);
  model.say('Last');
  model.end();
  await button(first, 'Ask').waitFor();
  expect(await isOnScreen(first, 'Milk?')).toBe(true);
  await button(first, '↓ Newest').click();
  await expect.poll(() => isOnScreen(first, 'Last')).toBe(true);

  // A refused question goes back into the form.
  await newChat();
  await ask(first, 'x'.repeat(10_001));
  await first.getByText('The question has 10001 characters.').waitFor();
  await shows();
  expect(await first.getByLabel('Question').inputValue()).toHaveLength(10_001);
  expect(errors).toEqual([]);
  for (const page of pages) await page.close();

  // The server checks what it gets.
  const alone = live.conversation('alone');
  await expect(alone.ask('id', { text: 1 })).rejects.toThrow('Write a question.');
  await expect(alone.ask(7, 'Tea?')).rejects.toThrow('needs a new id');
  await expect(live.conversation('../x').stop()).rejects.toMatchObject({ code: 'forbidden' });
  await alone.ask('id', 'Tea?');
  await expect(alone.ask('other', 'Tea?')).rejects.toThrow('Wait for the answer');
  const flood = Promise.all(Array.from({ length: 50 }, () => alone.decide('none', true)));
  await expect(flood).rejects.toMatchObject({ code: 'LimitError' });
  live.close();

  // A turn goes on after a crash without a browser or a request.
  const { body } = await model.asked();
  await restart('SIGKILL');
  expect((await model.asked()).body).toEqual(body);
  await servers.at(-1)!.end('SIGTERM');

  // In development, React mounts twice. Without a model's variables, the stand-in answers.
  const dev = app.start('npm run dev', { ...ports, BEAMISH_STRICT: '1' });
  await answers(origin);
  const page = await open(browser, origin, { viewport: { width: 640, height: 480 } });
  await button(page, 'Mail the team that we ship on Friday.').click();
  await button(page, 'Allow').waitFor();
  await page.reload();
  await button(page, 'Allow').waitFor();
  await draw(page, 'assistant/assistant.webp');
  await button(page, 'Allow').click();
  await page.getByText('Done. Anything else?').waitFor();
  expect(await page.locator('article').count()).toBe(2);
  expect(dev.output().match(/^mail /gm)).toHaveLength(1);
});
