/** `serve()` for the specs that are not about who may call what. `omissions.spec.ts` has the real one. */
import { readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { isPlain } from '../../src/checks.ts';
import type { AnyEntity, Node } from '../../src/index.ts';
import * as web from '../../src/web/index.ts';

export type ServedActors = Readonly<
  Record<string, AnyEntity | web.ServedMethods['actor'] | web.ServedMethods>
>;

type Options<Actors, User> = Omit<web.ServeOptions<Actors, User>, 'allow'> &
  Partial<Pick<web.ServeOptions<Actors, User>, 'allow'>>;

/** Allows each call by default. An actor without `methods` gets each word of the running spec as a method. */
export function serve<const Actors extends ServedActors, User = undefined>(
  node: Node,
  server: web.HttpServer,
  options: Options<Actors, User>,
): web.Serving {
  const methods = [...new Set(readFileSync(expect.getState().testPath!, 'utf8').match(/\w{1,100}/g))];
  const entries = Object.entries(options.actors).map(([name, actor]) => [
    name,
    isPlain(actor) && 'actor' in actor ? actor : { actor, methods },
  ]);
  return web.serve(node, server, {
    allow: () => true,
    ...options,
    actors: Object.fromEntries(entries),
  } as never);
}
