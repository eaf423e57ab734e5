import type { ProcessLine, ProcessList } from '../dashboard/messages.ts';
import { hrefWith, useField, useFlag } from './address.ts';
import { usePolled } from './data.ts';
import { ProcessLink } from './key-link.tsx';
import { NodeName } from './node-name.tsx';
import { countText, LONG_MAILBOX, nameText, plural, sizeText } from './text.ts';

const ORDERS = {
  '': 'By supervisor',
  mailbox: 'Longest mailbox',
  memory: 'Most memory',
  restarts: 'Most restarts',
} as const;

interface Props {
  readonly nodes: readonly string[];
  readonly search: string;
}

export function Processes({ nodes, search }: Props) {
  const [node, setNode] = useField('on');
  const [sort, setSort] = useField('sort');
  const [all, setAll] = useFlag('all');
  const query = { search, node, sort, all: String(all) };
  const { data, error } = usePolled<ProcessList>('processes', query);
  return (
    <section class="card">
      <div class="tools">
        <label>
          Node
          <select value={node} onChange={(event) => setNode(event.currentTarget.value)}>
            <option value="">All nodes</option>
            {/* The URL may name a node that has left. */}
            {[...new Set([...nodes, node])].filter(Boolean).map((name) => (
              <option key={name}>{name}</option>
            ))}
          </select>
        </label>
        <label>
          Order
          <select value={sort} onChange={(event) => setSort(event.currentTarget.value)}>
            {Object.entries(ORDERS).map(([value, text]) => (
              <option key={value} value={value}>
                {value === '' && search !== '' ? 'Best match' : text}
              </option>
            ))}
          </select>
        </label>
        <label class="check">
          <input type="checkbox" checked={all} onChange={(event) => setAll(event.currentTarget.checked)} />
          Also show the processes of the nodes themselves
        </label>
      </div>
      {error !== undefined && <p class="error">{error}</p>}
      {data?.failed.map((one) => (
        <p key={one.node} class="error">
          {one.node}: {one.error}
        </p>
      ))}
      {data !== undefined && (
        <>
          <p class="note" role="status">
            {data.total > 0
              ? plural(data.total, 'process', 'processes')
              : query.search + node === ''
                ? 'No process of your app runs. Start one with node.spawn().'
                : 'No process matches.'}
          </p>
          {data.lines.length > 0 && <Table lines={data.lines} sort={sort} setSort={setSort} />}
        </>
      )}
    </section>
  );
}

interface TableProps {
  readonly lines: readonly ProcessLine[];
  readonly sort: string;
  readonly setSort: (sort: string) => void;
}

/** A narrow screen has no column for the memory. */
const COLUMNS = [
  { title: 'Process', order: '', width: '' },
  { title: 'Waiting', order: 'mailbox', width: 'number' },
  { title: 'Memory', order: 'memory', width: 'number wide' },
  { title: 'Restarts', order: 'restarts', width: 'number' },
] as const;

function Table({ lines, sort, setSort }: TableProps) {
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {COLUMNS.map(({ title, order, width }) => (
              <th
                key={title}
                class={width}
                aria-sort={order !== '' && order === sort ? 'descending' : undefined}
              >
                <button type="button" onClick={() => setSort(order)}>
                  {title}
                </button>
              </th>
            ))}
            <th class="wide">Pid</th>
            <th class="wide">Node</th>
          </tr>
        </thead>
        <tbody>
          {lines.map((line, index) => (
            <Line
              key={'more' in line ? `more ${index}` : `${line.process.node} ${line.process.pid}`}
              line={line}
              isParent={(lines[index + 1]?.depth ?? 0) > line.depth}
            />
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface LineProps {
  readonly line: ProcessLine;
  readonly isParent: boolean;
}

function Line({ line, isParent }: LineProps) {
  const indent = { paddingLeft: `${line.depth * 1.25}rem` };
  if ('more' in line)
    return (
      <tr>
        <td>
          <span class="name" style={indent}>
            <a class="link light" href={hrefWith({ search: line.actor })}>
              {countText(line.more)} more: {line.actor}
            </a>
          </span>
        </td>
        <td colSpan={5} />
      </tr>
    );
  const { pid, node, name, actor, mailbox, memory, restarts } = line.process;
  return (
    <tr>
      <td>
        <span class="name" style={indent}>
          <ProcessLink class={isParent ? 'link' : 'link light'} to={{ node, pid: name ?? pid }}>
            {nameText(name ?? actor)}
          </ProcessLink>
          {name !== undefined && name !== actor && <span class="soft">{nameText(actor)}</span>}
        </span>
        <span class="narrow" style={indent}>
          {node}
        </span>
      </td>
      <td class={`number ${mailbox >= LONG_MAILBOX ? 'bad' : mailbox === 0 ? 'soft' : ''}`}>
        {countText(mailbox)}
      </td>
      <td class="number wide">{sizeText(memory)}</td>
      <td class={`number ${restarts ? 'warn' : 'soft'}`}>
        {restarts === undefined ? '–' : countText(restarts)}
      </td>
      <td class="wide">{pid}</td>
      <td class="wide">
        <NodeName name={node} />
      </td>
    </tr>
  );
}
