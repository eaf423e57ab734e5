import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { defineConfig } from 'vitepress';
import { writeFrontPage } from '../front-page.js';
import { extendMarkdown, loadDiagrams } from '../markdown.js';
import { checkLinks, writeTexts } from '../output.js';
import { firstSentence, PAGES, ROOT, read, writePages } from '../pages.js';
import { topics } from '../reference.js';

/** The groups of pages in the side bar. A page belongs to the last group that fits its path. */
const GROUPS = [
  ['Guides', /^examples/],
  ['Coming from other tools', /coming/],
  ['Elixir and Erlang', /^examples.(elixir|erlang|phoenix|values)/],
  ['Operations', /operations|kubernetes|security|postgres|monitoring|updates/],
  ['Testing', /services|simulation|testing/],
  ['How it works', /^ARCHITECTURE|words|promises|RESULTS/],
  ['The project', /^(?!ARCHITECTURE|examples|api|bench)/],
];

const [readme, ...pages] = writePages();
await loadDiagrams([readme, ...pages].map(({ text }) => text));

const groupOf = ({ page }) => GROUPS.findLast(([, path]) => path.test(page))?.[0];
const groups = GROUPS.map(([name]) => [name, pages.filter((page) => groupOf(page) === name)]);
topics.set(
  'Elixir package',
  pages.filter(({ page }) => page.startsWith('api/')),
);

const guides = groups.filter(([, pages]) => pages.some(({ page }) => page.startsWith('examples')));
writeFrontPage(readme, guides);

const linkTo = (page) => `/${page.replace(/(index)?\.md$/, '')}`;
const itemsOf = (pages) => pages.map(({ page, title }) => ({ text: title, link: linkTo(page) }));
const sidebar = [
  { text: 'Start', link: '/start', items: [] },
  ...groups.map(([text, pages]) => ({ text, items: itemsOf(pages) })),
];
sidebar.splice(-2, 0, { text: 'API reference', link: '/api/', items: [] });

/** A topic of the reference with only one page has no list. */
const reference = [...topics].map(([text, pages]) =>
  pages.length === 1 ? { ...itemsOf(pages)[0], items: [] } : { text, items: itemsOf(pages), collapsed: true },
);
/** If a topic has only one page, the list of the reference names the parts of that page. */
const partsOf = ({ page, text }) =>
  text
    .split(/^## (?=.* \{#)/m)
    .slice(1)
    .map((text) => {
      const [, title, hash] = /^(.*) \{(.*)\}/.exec(text);
      return { page: `${page}${hash}`, title, text: `# ${text}` };
    });
const lists = [...topics].map(([topic, pages]) => {
  const links = (pages.length === 1 ? partsOf(pages[0]) : pages).map(
    ({ page, title, text }) => `- [${title}](${page.replace('api/', '')}): ${firstSentence(text)}`,
  );
  return `## ${topic}\n\n${links.join('\n')}`;
});
writeFileSync(join(PAGES, 'api/index.md'), ['# API reference', ...lists].join('\n\n'));

export default defineConfig({
  title: 'Beamish',
  description: JSON.parse(read('package.json')).description,
  lang: 'en',
  srcDir: 'pages',
  outDir: 'site',
  ignoreDeadLinks: true, // `checkLinks` finds them all.
  // VitePress does not add the option `--base` to addresses in the head.
  head: [
    [
      'link',
      { rel: 'icon', href: `data:image/svg+xml,${encodeURIComponent(read('.docs/public/logo.svg'))}` },
    ],
  ],
  markdown: {
    theme: { light: 'github-light-high-contrast', dark: 'github-dark-high-contrast' },
    languageAlias: { ex: 'elixir', exs: 'elixir' },
    config: extendMarkdown,
  },
  themeConfig: {
    logo: '/logo.svg',
    search: {
      provider: 'local',
      // Guides come before the many pages of the reference.
      options: {
        miniSearch: { searchOptions: { boostDocument: (id) => (id.includes('/api/') ? 1 : 4) } },
      },
    },
    outline: [2, 3],
    notFound: {
      quote: 'The page has moved, or the address is wrong. Use the search to find it.',
      linkText: 'Go to the front page',
    },
    nav: [
      { text: 'Start', link: '/start' },
      { text: 'API reference', link: '/api/' },
    ],
    sidebar: { '/api/': reference, '/': sidebar },
  },
  vite: {
    publicDir: '../public',
    build: { chunkSizeWarningLimit: 2_000 }, // The index of the search is large.
    plugins: [
      {
        name: 'copy-changed-pages',
        configureServer: ({ watcher }) =>
          void watcher
            .add([readme, ...pages].map(({ file }) => join(ROOT, file)))
            .on(
              'change',
              (file) =>
                file.endsWith('.md') && !file.startsWith(PAGES) && writeFrontPage(writePages()[0], guides),
            ),
      },
    ],
  },
  buildEnd({ outDir, site }) {
    checkLinks(outDir, site.base);
    writeTexts(outDir, readme, groups);
  },
});
