import { type Identity, identify } from '../doctor/identify.ts';
import { isRefused } from '../doctor/index.ts';
import { withNode } from './client.ts';
import type { Input } from './command.ts';
import { UsageError } from './errors.ts';

export const givenOrLocal = async (input: Input): Promise<string> =>
  input.positionals[0] ?? (await localNode(input));

/**
 * @throws UsageError if the command cannot use a node of this machine
 * @throws ConnectionError if the port mapper does not answer
 */
export async function localNode(input: Input): Promise<string> {
  const found = await withNode(input, 'any@127.0.0.1', async (node) => {
    const registered = await node.names().catch((error: unknown) => {
      if (isRefused(error)) return [];
      throw error;
    });
    return await Promise.all(registered.map((one) => identify(node, '127.0.0.1', one)));
  });
  // The temporary node above has a long name, so it cannot connect to nodes with short names. But the command
  // will be able to: for its own work, it starts a temporary node with the right kind of name.
  const isShort = ({ name }: Identity): boolean => !/[.:]/.test(name.slice(name.indexOf('@')));
  const node = found.find(({ problem }) => problem === undefined) ?? found.find(isShort);
  if (node !== undefined) return node.name;
  const problem = found[0]?.problem;
  throw new UsageError(
    problem === undefined
      ? 'no node runs on this machine, so give the name of a node, such as shop@10.0.0.5'
      : `cannot connect to a node of this machine: ${problem}`,
  );
}
