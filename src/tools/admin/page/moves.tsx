/** Which keys have moved between nodes, and the ends of the nodes that have caused it. */
import type { EntityMove } from '../../../index.ts';
import type { LeftNode } from '../dashboard/left-nodes.ts';
import { NodeName } from './node-name.tsx';
import { clockText, countText, leftText, nameText, plural, timeText } from './text.ts';

const NAMED_KEYS = 3;

interface Props {
  readonly moves: readonly EntityMove[];
  readonly left: readonly LeftNode[];
}

const sourceOf = ({ from, lostNode }: EntityMove): string | undefined => from ?? lostNode;

export function Moves({ moves, left }: Props) {
  const ends = left.filter(({ name }) => moves.some((move) => sourceOf(move) === name));
  const rows = [
    ...moves.map((move) => ({
      atMs: move.atMs,
      row: <Move key={`${move.atMs} ${move.entity} ${sourceOf(move)} ${move.to}`} move={move} />,
    })),
    ...ends.map((node) => ({ atMs: node.atMs, row: <End key={node.name} node={node} /> })),
  ].sort((a, b) => b.atMs - a.atMs);
  return (
    <section class="card" aria-label="Moves">
      <header>
        <h2>Moves</h2>
        <p>Keys move in groups, called shards</p>
      </header>
      {moves.length === 0 ? (
        <p class="empty">No keys have moved lately.</p>
      ) : (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                <th>Time</th>
                <th>Entity</th>
                <th>Nodes</th>
                <th class="number">Shards</th>
                <th class="wider">Keys</th>
                <th class="number wide">Took</th>
                <th class="number wide">Conflicts</th>
              </tr>
            </thead>
            <tbody>{rows.map(({ row }) => row)}</tbody>
          </table>
        </div>
      )}
    </section>
  );
}

function End({ node }: { readonly node: LeftNode }) {
  return (
    <tr>
      <td>
        <time>{clockText(node.atMs)}</time>
      </td>
      <td colSpan={6} class="wrap">
        <b class={node.isLoss ? 'bad' : ''}>
          {node.name}: {leftText(node)}.
        </b>{' '}
        <span class="soft">{node.text}</span>
      </td>
    </tr>
  );
}

function Move({ move }: { readonly move: EntityMove }) {
  const { atMs, entity, from, to, shards, tookMs, conflicts } = move;
  const source = sourceOf(move);
  return (
    <tr>
      <td>
        <time>{clockText(atMs)}</time>
      </td>
      <td>{entity}</td>
      <td class="wrap">
        {source === undefined ? 'unknown' : <NodeName name={source} />} → <NodeName name={to} />
      </td>
      <td class="number">{countText(shards)}</td>
      <td class="wider wrap">{keysText(move)}</td>
      <td class="number wide">{timeText(from === undefined ? undefined : tookMs)}</td>
      <td
        class={`number wide ${conflicts > 0 ? 'warn' : ''}`}
        title="Keys that ran on both nodes while these were not connected"
      >
        {from === undefined ? '–' : countText(conflicts)}
      </td>
    </tr>
  );
}

function keysText(move: EntityMove): string {
  const hasKeys = move.runningKeys > 0;
  if (move.from !== undefined) return hasKeys ? namesText(move) : 'none was running';
  if (move.someKeys[0] === '') return 'The singleton restarts.';
  const first = hasKeys ? `Restarted for stored work: ${namesText(move)}. Other keys` : 'Keys';
  return `${first} start at their next call or alarm.`;
}

function namesText({ runningKeys, someKeys }: EntityMove): string {
  const named = someKeys.filter((key) => key !== '').slice(0, NAMED_KEYS);
  if (named.length === 0) return plural(runningKeys, 'key');
  const more = runningKeys - named.length;
  return `${named.map(nameText).join(', ')}${more > 0 ? ` and ${countText(more)} more` : ''}`;
}
