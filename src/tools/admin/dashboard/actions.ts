import { checkBoolean, checkText, show, wrongOption } from '../../../core/checks.ts';
import { inspectStart } from '../../../core/term/print.ts';
import {
  callKey,
  callMethod,
  endProcess,
  isName,
  restartProcess,
  stopNode,
  toText,
} from '../../inspect/actions.ts';
import type { Inspector, ProcessDetails } from '../../inspect/index.ts';
import { elixirText } from './elixir-text.ts';
import type { CallAnswer, RestartAnswer } from './messages.ts';

const DRAIN_MS = 20_000;
const ANSWER_CHARACTERS = 100_000;

/** What a request of the page contains. Each value still has to be checked. */
export type Wish = Readonly<Record<string, unknown>>;

export type Action = (wish: Wish) => Promise<object>;

/**
 * What the page can change in the cluster. An action throws an `OptionsError` if the request is wrong, and
 * any other error if the action fails.
 * @param log - gets one line before each change
 */
export function actionsOf(
  inspector: Inspector,
  log: (line: string) => void,
): Readonly<Record<string, Action>> {
  const nodeOf = ({ node }: Wish): string => checkText('node', node as string, 'the name of a node');
  const processOf = async (wish: Wish) => {
    const node = nodeOf(wish);
    const found = await programProcess(inspector, node, checkText('pid', wish.pid as string, 'a pid'));
    return { node, pid: found.pid, title: `${found.name ?? found.actor} (${found.pid}) on ${node}` };
  };
  /** Without a node, `pid` is the address of an entity's key, such as `room/42`. */
  const keyOf = (wish: Wish) => {
    const pid = checkText('pid', wish.pid as string, 'an entity and its key');
    return { node: '', pid, title: pid };
  };
  return {
    call: async ({ method, args, ...wish }): Promise<CallAnswer> => {
      checkText('method', method as string, 'the name of a method');
      if (!Array.isArray(args)) throw wrongOption('args', 'an array', show(args));
      const { node, pid, title } = wish.node === '' ? keyOf(wish) : await processOf(wish);
      // `method` may also be a whole request such as `{login, "password"}`, which may contain secrets.
      log(`calls ${isName(method as string) ? show(method) : 'a method'} of ${title}`);
      const answer = await (node === ''
        ? callKey(inspector, pid, method as string, args)
        : callMethod(inspector, node, pid, method as string, args));
      const isElixir = inspector.isElixir(node);
      return {
        answer: isElixir
          ? elixirText(inspectStart(answer, ANSWER_CHARACTERS))
          : toText(answer, ANSWER_CHARACTERS),
      };
    },
    end: async ({ kill, ...wish }) => {
      checkBoolean('kill', kill as boolean);
      const { node, pid, title } = await processOf(wish);
      log(`${kill ? 'kills' : 'stops'} ${title}`);
      if (await endProcess(inspector, node, pid, kill ? 'kill' : 'shutdown')) return {};
      throw new Error(
        `the process has not ended within ${inspector.timeoutMs} ms. It may still finish its work, or ignore the request. To end it anyway, kill it`,
      );
    },
    restart: async (wish): Promise<RestartAnswer> => {
      const { node, pid, title } = await processOf(wish);
      log(`restarts ${title}`);
      return { pid: await restartProcess(inspector, node, pid) };
    },
    stop: async (wish) => {
      const node = nodeOf(wish);
      log(`stops the node ${node}`);
      await stopNode(inspector, node, DRAIN_MS);
      return {};
    },
  };
}

/**
 * Finds a process that the program has started.
 * @param text - a pid or a name
 * @throws Error for a process that belongs to the node itself. Its messages and answers may contain the
 *   cookie
 */
export async function programProcess(
  inspector: Inspector,
  node: string,
  text: string,
): Promise<ProcessDetails> {
  const found = await inspector.process(node, text);
  if (found.isOfProgram) return found;
  throw new Error(
    `${found.name ?? found.actor} belongs to the node itself. The dashboard does not change it, and hides its messages, because they may contain secrets`,
  );
}
