/** The folder of a simulated machine. It is made at its first use, and kept until `remove`. */
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { outside } from '../guest.ts';

/** These belong to simulations that no test has ended. They are removed when Node.js ends. */
const open = new Set<Folder>();

function removeAll(): void {
  for (const folder of open) folder.remove();
}

export class Folder {
  #path: string | undefined;

  get path(): string {
    this.#path ??= outside(() => {
      if (open.size === 0) process.once('exit', removeAll);
      open.add(this);
      return realpathSync(mkdtempSync(join(tmpdir(), 'beamish-sim-')));
    });
    return this.#path;
  }

  /** Replaces the path in a text, because it differs between runs. */
  hide(text: string, name: string): string {
    return this.#path === undefined ? text : text.replaceAll(this.#path, name);
  }

  remove(): void {
    const path = this.#path;
    this.#path = undefined;
    if (open.delete(this) && open.size === 0) outside(() => process.off('exit', removeAll));
    if (path !== undefined) outside(() => rmSync(path, { recursive: true, force: true }));
  }
}
