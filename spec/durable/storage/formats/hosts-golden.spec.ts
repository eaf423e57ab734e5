/** During a deploy, two releases use one list of hosts. */
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { livingHosts, OwnEntry } from '../../../../src/durable/storage/backends/hosts/index.ts';
import { HostList } from '../../../../src/durable/storage/backends/hosts/list.ts';
import type { Any } from '../../entity/state/lab.ts';
import { folderIn, readGolden } from './golden-files.ts';

const top = mkdtempSync(join(tmpdir(), 'beamish-golden-hosts-'));
afterAll(() => rmSync(top, { recursive: true }));

describe.each([7, 8])('the list of hosts', (format) => {
  const { path, entry } = readGolden(`hosts-${format}.json`);
  const { node, creation, address, port, entities, storages, join: joins } = entry;
  const listed = { node, creation, address, port, entities, storages, join: joins };

  it(`shows a living host of format ${format}`, async () => {
    const root = folderIn(top, { [dirname(path)]: null });
    const list = new HostList(join(root, 'keys'));
    // The fields of the OS process get the values of this one, but keep the names that the golden file has.
    const own: Any = { ...list.process, folder: list.identity() };
    const living = Object.keys(entry).map((name) => [name, name in own ? own[name] : entry[name]]);
    writeFileSync(join(root, path), JSON.stringify(Object.fromEntries(living)));
    expect(await livingHosts(join(root, 'keys'))).toMatchObject([listed]);
  });

  it.runIf(process.platform === 'linux')(`gets entries with each field of format ${format}`, () => {
    const root = folderIn(top);
    const own = new OwnEntry({ backend: 'files', path: join(root, 'keys'), join: true }, listed as Any);
    onTestFinished(() => own.close());
    const [name] = readdirSync(join(root, dirname(path)));
    expect(name).toMatch(/^1_[0-9a-f]{16}$/);
    const typesOf = (of: object) => Object.entries(of).map(([field, value]) => [field, typeof value]);
    const written = JSON.parse(readFileSync(join(root, dirname(path), name!), 'utf8'));
    expect(typesOf(written)).toEqual(expect.arrayContaining(typesOf(entry)));
  });
});
