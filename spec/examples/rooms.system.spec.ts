import { fileURLToPath } from 'node:url';
import { expect, it, onTestFinished } from 'vitest';
import { draw, launchBrowser } from '../support/browser.ts';
import { needs } from '../support/needs.ts';
import { freePort } from '../support/ports.ts';
import { kill, LONG, open, rotated, startServer, temporaryFolder } from '../support/served.ts';

const SERVER = fileURLToPath(new URL('../../examples/rooms/server.ts', import.meta.url));

it('rooms/: three people go on talking when the node of their room is killed', {
  ...needs('Chromium'),
  tags: 'slow',
}, async () => {
  const folder = await temporaryFolder();
  const variables = { ERL_EPMD_PORT: String(await freePort()) };
  const ports = [await freePort(), await freePort(), await freePort()];
  const servers = await Promise.all(
    ports.map((_, i) => startServer(SERVER, rotated(ports, i), folder, variables)),
  );
  for (const { lines } of servers)
    await expect.poll(() => lines.filter((line) => line.startsWith('Connected')).length, LONG).toBe(2);

  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const names = ['Ada', 'Ben', 'Cyd'] as const;
  const pages = await Promise.all(
    names.map(async (name, i) => {
      const page = await open(browser, `http://localhost:${ports[i]}`, {
        colorScheme: i === 1 ? 'dark' : 'light',
      });
      await page.getByLabel('Your name').fill(name);
      await page.getByRole('button', { name: 'Enter' }).click();
      return page;
    }),
  );
  const here = (text: string) =>
    expect.poll(() => pages[0]!.getByRole('status').innerText(), LONG).toBe(text);
  for (const page of pages) await page.getByText('Here: Ada, Ben, Cyd').waitFor();
  const said: string[] = [];
  const say = async (name: (typeof names)[number], text: string) => {
    const page = pages[names.indexOf(name)]!;
    await page.getByLabel('Message', { exact: true }).fill(text);
    await page.getByRole('button', { name: 'Send' }).click();
    said.push(`${name}\n${text}`);
    for (const one of pages)
      await expect.poll(() => one.getByRole('log').getByRole('listitem').allInnerTexts(), LONG).toEqual(said);
  };

  await say('Ada', 'Is anybody here?');
  await say('Ben', 'Yes, I am.');
  await say('Ada', 'What happens if a server is killed while we talk?');
  const host = servers.find(({ lines }) =>
    lines.findLast((line) => line.startsWith('Room'))?.endsWith('runs here.'),
  );
  await kill(host!.child);
  await say('Ben', 'Let us try it.');
  await say('Ada', 'Nothing has happened.');
  for (const i of [0, 1]) await draw(pages[i]!, `rooms/${names[i]!.toLowerCase()}.webp`);
  await say('Cyd', 'I am still here, too.');
  await here('Here: Ada, Ben, Cyd');
  await pages.pop()!.close();
  await here('Here: Ada, Ben');

  // Each user has a rate limit of its own.
  await pages[0]!.evaluate(`(async () => {
    const { connect } = await import('./browser.js');
    const { default: servers } = await import('./servers.js');
    for (let user = 0; user < 10; user++) {
      const live = connect(servers.map((server) => server + '/live?name=guest' + user));
      for (let i = 0; i < 7; i++) await live.room('tea').say(String(7 * user + i));
      live.close();
    }
  })()`);
  for (let i = 0; i < 70; i++) said.push(`guest${Math.floor(i / 7)}\n${i}`);
  await pages[1]!.goto(
    `http://localhost:${ports[servers.findIndex((one) => one !== host)]}/?name=Ben&room=tea`,
  );
  const shown = () => pages[1]!.getByRole('log').getByRole('listitem').allInnerTexts();
  const earlier = pages[1]!.getByRole('button', { name: 'Earlier messages' });
  for (const count of [30, 60]) {
    await expect.poll(shown, LONG).toEqual(said.slice(-count));
    await earlier.click();
  }
  await expect.poll(shown, LONG).toEqual(said);
  expect(await earlier.count()).toBe(0);
  await say('Ben', 'I have read it all.');

  await pages[0]!.evaluate(`for (let i = 0; i < 50; i++) {
    document.querySelector('#text').value = 'Flood';
    document.querySelector('#say').requestSubmit();
  }`);
  await pages[0]!.getByText('Not sent: you are writing too fast.').waitFor();
  expect(await pages[0]!.getByLabel('Message', { exact: true }).inputValue()).toBe('Flood');
});
