/** Follows the guide "JavaScript from Elixir" in new projects. Installs all packages except Beamish itself from npm. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { describeContainer } from '../support/container.ts';
import { build } from '../support/image.ts';
import { ElixirPackage } from '../support/mix.ts';
import { needs } from '../support/needs.ts';
import { run, sharedPackage } from '../support/packed.ts';

const GUIDE = readFileSync(new URL('../../docs/erlang-elixir/javascript.md', import.meta.url), 'utf8');
/** Each of these parts begins with a project of its own. */
const [FIRST_STEPS, REPLACEMENT, RENDERER] = GUIDE.split(/^## (?:Replace the nodejs|LiveView components)/m);

/** To install and to compile takes long on a busy machine. This time limit only ends a test that hangs. */
const LONG = 600_000;

/** For each file, the old text that a guide replaces, or the place where it adds lines. */
const REPLACED: Record<string, RegExp> = {
  'mix.exs': /# \{:dep_from_hexpm, .*|\{:nodejs, .*/,
  'lib/shop/application.ex': /# \{Shop\.Worker, arg\}/,
  'lib/shop.ex': /(?=end\n$)/,
};

interface Block {
  /** The paragraph before the block. It names the file. */
  readonly before: string;
  readonly kind: string;
  readonly text: string;
  readonly printed: string | undefined;
}

function blocksOf(guide: string): Block[] {
  const blocks = /^(.+(?:\n.+)*)\n\n```(\w+)\n([\s\S]+?)\n```\n(?:\nThe .+ prints `(.+)`)?/gm;
  return [...guide.matchAll(blocks)].map(([, before = '', kind = '', text = '', printed]) => ({
    before,
    kind,
    text,
    printed,
  }));
}

describe('JavaScript from Elixir', { ...needs('Elixir'), timeout: LONG }, () => {
  let elixir: ElixirPackage;
  beforeAll(async () => {
    elixir = await ElixirPackage.build();
  });
  afterAll(() => elixir?.remove());

  /** Does what a guide says. Returns the folder in which it ends. */
  async function follow(guide: string, start: string): Promise<string> {
    let cwd = start;
    for (const { before, kind, text, printed } of blocksOf(guide)) {
      const file = /`((?:\w+\/)*\w+\.\w+)`/.exec(before)?.[1] ?? '';
      const path = join(cwd, file);
      if (before.includes('installation.md')) await elixir.install(cwd);
      if (kind === 'sh') {
        const result = await elixir.follow(text, cwd);
        if (printed !== undefined) expect(result.printed).toContain(`${printed}\n`);
        cwd = result.cwd;
      } else if (kind === 'js' || kind === 'jsx') {
        mkdirSync(dirname(path), { recursive: true });
        writeFileSync(path, text);
      } else if (kind === 'elixir' && file in REPLACED) {
        const old = readFileSync(path, 'utf8');
        const changed = old.replace(REPLACED[file]!, () => `${text.trim()}\n`);
        expect(changed).not.toBe(old);
        writeFileSync(path, changed);
      } else if (kind === 'elixir') {
        await elixir.follow(`mix run -e '${text}'`, cwd);
      } else {
        expect(kind).toBe('dockerfile');
        writeFileSync(join(cwd, 'Dockerfile'), text);
      }
    }
    return cwd;
  }

  it('the guide renders a component after three changed lines, and makes a release', async () => {
    const shop = await follow(FIRST_STEPS, elixir.mkdir('first'));
    const release = '_build/prod/rel/shop/bin/shop eval';
    const { printed } = await elixir.follow(
      `${release} 'Application.ensure_all_started(:shop); IO.puts(Shop.page("you"))'`,
      shop,
    );
    expect(printed).toContain('<h1>Hello <!-- -->you<!-- -->!</h1>');
    // The tests that `mix new` has written.
    expect((await elixir.follow('mix test', shop)).printed).toContain('0 failures');
  });

  describeContainer('the Dockerfile of the guide', () => {
    it('makes an image that renders the component, without the lines that install Hex, Rebar and libatomic', async () => {
      const shop = await follow(FIRST_STEPS, elixir.mkdir('docker'));
      // An image installs Beamish from a tarball, and must build its own bundle.
      const { filename } = await sharedPackage();
      await elixir.follow(`cp ${filename} . && npm install ./*.tgz && rm priv/js/hello.cjs`, shop);
      // `mix local.hex` and `mix local.rebar` download from a host that the tests have not set up. This project needs neither tool.
      await elixir.follow(`sed -i '/^RUN mix local.hex .* mix local.rebar --force$/d' Dockerfile`, shop);
      // apt-get would change this machine, which has the library.
      await elixir.follow(`sed -i '/^RUN apt-get .* libatomic1$/d' Dockerfile`, shop);
      expect(readFileSync(join(shop, 'Dockerfile'), 'utf8')).not.toMatch(/mix local\.|apt-get/);
      const image = await build(shop, elixir.mkdir('image'));
      // With these variables, the command of the image opens no port, prints the page when the application has started, and ends.
      const [program, ...args] = image.run({
        RELEASE_DISTRIBUTION: 'none',
        ERL_AFLAGS: `-eval "io:put_chars('Elixir.Shop':page(you)), halt()"`,
      });
      expect((await run(program!, args, shop)).stdout).toBe('<h1>Hello <!-- -->you<!-- -->!</h1>');
    });
  });

  it("the renderer for live_vue calls that package's JavaScript file", async () => {
    const [renderer] = blocksOf(RENDERER);
    const folder = elixir.mkdir('live-view');
    mkdirSync(join(folder, 'static'));
    writeFileSync(join(folder, 'static/server.mjs'), "export const render = (name) => 'rendered ' + name;");
    // live_vue is not installed here, so this test defines its behaviour.
    const script = [
      `{:ok, _} = Beamish.start_link(path: ${JSON.stringify(folder)})`,
      'defmodule LiveVue.SSR, do: @callback render(String.t(), map, map) :: term',
      renderer.text,
      'IO.puts(Shop.Renderer.render("Cart", %{items: 2}, %{}))',
    ];
    writeFileSync(join(folder, 'run.exs'), script.join('\n'));
    expect(await elixir.run(['run', join(folder, 'run.exs')])).toContain('rendered Cart\n');
  });

  it("the renderers for live_svelte and live_react call those packages' JavaScript files", async () => {
    const source = readFileSync(new URL('../../src/elixir/nodejs/lib/nodejs.ex', import.meta.url), 'utf8');
    const folder = elixir.mkdir('other-views');
    for (const bundle of ['svelte', 'react-components']) {
      mkdirSync(join(folder, bundle));
      const code = `exports.render = (name, { items }) => ['${bundle}', name, items].join(' ');`;
      writeFileSync(join(folder, bundle, 'server.js'), code);
    }
    writeFileSync(join(folder, 'package.json'), '{ "type": "commonjs" }');
    // These packages are not installed here, so this test defines what the renderers use of them.
    const script = [
      `{:ok, _} = Beamish.start_link(path: ${JSON.stringify(folder)})`,
      'defmodule LiveSvelte.SSR, do: @callback render(String.t(), map, map) :: term',
      'defmodule LiveReact.SSR, do: @callback render(String.t(), map, map) :: term',
      'defmodule LiveSvelte.Encoder, do: def(encode(props), do: %{props | items: "encoded"})',
      ...source.match(/^ {6}defmodule Shop\..*?^ {6}end$/gms),
      'IO.puts(Shop.SvelteRenderer.render("Cart", %{items: 2}, %{}))',
      'IO.puts(Shop.ReactRenderer.render("Cart", %{items: 2}, %{}))',
    ];
    writeFileSync(join(folder, 'run.exs'), script.join('\n'));
    expect(await elixir.run(['run', join(folder, 'run.exs')])).toContain(
      'svelte Cart encoded\nreact-components Cart 2\n',
    );
  });

  it('a program that uses the hex package nodejs works after the one changed line of the guide', async () => {
    const { cwd } = await elixir.follow(
      `mix new shop --sup
      cd shop
      echo '{}' > package.json
      sed -i 's/# {:dep_from_hexpm, .*/{:nodejs, "~> 3.1"}/' mix.exs
      sed -i 's/# {Shop.Worker, arg}/{NodeJS.Supervisor, path: "js", pool_size: 1}/' lib/shop/application.ex
      mkdir js
      echo 'module.exports = (name) => "Hello " + name' > js/hello.js`,
      elixir.mkdir('second'),
    );
    await follow(REPLACEMENT, cwd);
    const { printed } = await elixir.follow(`mix run -e 'IO.puts(NodeJS.call!("hello", ["you"]))'`, cwd);
    expect(printed).toContain('Hello you\n');
  });
});
