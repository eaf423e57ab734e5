/**
 * `syncBuiltinESMExports` skips the modules that need the prefix `node:`. So once a module has imported
 * `node:sqlite`, all imports keep the functions of that moment. Node.js has a method that updates them, and
 * only the inspector reaches it. This file can go when `syncBuiltinESMExports` covers `node:sqlite`.
 */
import { attempt } from './real.ts';

// biome-ignore lint/suspicious/noExplicitAny: answers of the inspector
type Answer = any;

const KEY = 'beamish.sqlite';

/** Returns a function that updates the imports of `node:sqlite`. Undefined: the method cannot be reached. */
export const findSyncOfImports = (): (() => void) | undefined =>
  attempt(() => {
    const session = new (process.getBuiltinModule('node:inspector').Session)();
    // A session with its own thread answers at once, and opens no port.
    const ask = (method: string, params: object): Answer => {
      let answer: unknown;
      session.post(method, params, (_error, result) => {
        answer = result;
      });
      return answer;
    };
    const inside = ({ objectId }: Answer): Answer[] => {
      const found = ask('Runtime.getProperties', { objectId, ownProperties: true });
      return [...found.result, ...(found.internalProperties ?? [])];
    };
    const member = (object: Answer, key: string): Answer =>
      inside(object).find(({ name }) => name === key).value;
    const loader = process.getBuiltinModule('node:module');
    session.connect();
    try {
      const { result } = ask('Runtime.evaluate', {
        expression: "process.getBuiltinModule('node:module').syncBuiltinESMExports",
      });
      ask('Runtime.callFunctionOn', {
        objectId: member(member(member(result, '[[Scopes]]'), '0'), 'BuiltinModule').objectId,
        functionDeclaration: `function () {
          process.getBuiltinModule('node:module')['${KEY}'] = this.map.get('sqlite');
        }`,
      });
      const builtin = Reflect.get(loader, KEY);
      return builtin.syncExports.bind(builtin);
    } finally {
      Reflect.deleteProperty(loader, KEY);
      session.disconnect();
    }
  });
