/** The lists of names, groups and entities, and the search for saved keys. */

import type {
  EntityList,
  EntityRow,
  FoundKey,
  GroupList,
  FoundKeys as KeySearch,
  NameList,
} from '../dashboard/messages.ts';
import { useFlag } from './address.ts';
import { isRecorded, usePolled } from './data.ts';
import { KeyLink, ProcessLink } from './key-link.tsx';
import { Keys } from './keys.tsx';
import { Moves } from './moves.tsx';
import { NodeName } from './node-name.tsx';
import { countText, nameText, partsOf, plural, sizeText } from './text.ts';

interface ListProps {
  /** The text in the search field of the page. If it is empty, the list has everything. */
  readonly search: string;
}

/** While a person searches, this list has only global names. The list of processes finds the others. */
export function Names({ search }: ListProps) {
  const [all, setAll] = useFlag('all');
  const isSearch = search !== '';
  const query = { search, all: String(all), global: String(isSearch) };
  const { data, error } = usePolled<NameList>('names', query);
  if (isSearch && error === undefined && !data?.total) return null;
  return (
    <section class="card">
      {!isSearch && (
        <div class="tools">
          <label class="check">
            <input type="checkbox" checked={all} onChange={(event) => setAll(event.currentTarget.checked)} />
            Also show the processes of the nodes themselves
          </label>
        </div>
      )}
      <Found
        error={error}
        total={data?.total}
        what="name"
        isSearch={isSearch}
        advice="A process gets one with the option name of node.spawn()."
      />
      {data !== undefined && data.names.length > 0 && (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                <th>Name</th>
                <th>Can be used on</th>
                <th class="wide">Pid</th>
                <th>Node</th>
              </tr>
            </thead>
            <tbody>
              {data.names.map(({ name, scope, pid, node }) => (
                <tr key={`${scope} ${name} ${node}`}>
                  <td>
                    <ProcessLink to={{ node, pid: scope === 'local' ? name : pid }}>
                      {nameText(name)}
                    </ProcessLink>
                  </td>
                  <td>{scope === 'global' ? 'all nodes' : 'its node'}</td>
                  <td class="wide">{pid}</td>
                  <td>
                    <NodeName name={node} />
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}

interface FoundProps {
  readonly error: string | undefined;
  readonly total: number | undefined;
  readonly what: string;
  readonly isSearch: boolean;
  /** How to get the first one. */
  readonly advice: string;
}

function Found({ error, total, what, isSearch, advice }: FoundProps) {
  return (
    <>
      {error !== undefined && <p class="error">{error}</p>}
      {total !== undefined && (
        <p class="note" role="status">
          {total > 0 ? plural(total, what) : isSearch ? `No ${what} matches.` : `No ${what}s. ${advice}`}
        </p>
      )}
    </>
  );
}

export function Groups({ search }: ListProps) {
  const { data, error } = usePolled<GroupList>('groups', { search });
  if (search !== '' && error === undefined && !data?.total) return null;
  return (
    <section class="card">
      <Found
        error={error}
        total={data?.total}
        what="group"
        isSearch={search !== ''}
        advice="A process joins one with node.groups.join()."
      />
      {data !== undefined && data.groups.length > 0 && (
        <div class="scroll">
          <table>
            <thead>
              <tr>
                <th>Group</th>
                <th class="number">Members</th>
                <th>Processes</th>
              </tr>
            </thead>
            <tbody>
              {data.groups.map(({ scope, group, members, total }) => (
                <tr key={`${scope} ${group}`}>
                  <td>
                    {nameText(group)} {scope !== 'pg' && <span class="tag">{scope}</span>}
                  </td>
                  <td class="number">{countText(total)}</td>
                  <td>
                    <ul class="members">
                      {members.map(({ title, pid, node }) => (
                        <li key={`${node} ${pid}`}>
                          <ProcessLink to={{ node, pid }}>{nameText(title ?? pid)}</ProcessLink>{' '}
                          <span class="soft">
                            {title !== undefined && pid} {partsOf(node)[0]}
                          </span>
                        </li>
                      ))}
                      {members.length < total && (
                        <li class="soft">{countText(total - members.length)} more</li>
                      )}
                    </ul>
                  </td>
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
    </section>
  );
}

/**
 * Finds keys without a process by a part of the key. The list of processes has the others. Searching all
 * saved keys may take a while, so a second question finds a whole key at once.
 */
export function FoundKeys({ search, canWrite }: ListProps & { readonly canWrite: boolean }) {
  const exact = usePolled<KeySearch>('exact-keys', { search });
  const all = usePolled<KeySearch>('found-keys', { search });
  const data = all.isOld ? undefined : all.data;
  const error = all.error ?? data?.problem;
  const saved = (data?.keys ?? []).map(addressOf);
  const inactive = (exact.isOld ? [] : (exact.data?.keys ?? []))
    .filter(({ isRunning }) => !isRunning)
    .map(addressOf);
  // Only the search of all keys tells whether a whole address has a saved state.
  const found = [...new Set([...inactive.filter((address) => address !== search), ...saved])];
  const isAbsent = inactive.includes(search) && !saved.includes(search);
  if (error === undefined && found.length === 0 && !isAbsent) return null;
  return (
    <section class="card" aria-label="Keys of entities">
      {error !== undefined && <p class="error">{error}</p>}
      {found.length > 0 && (
        <>
          <p class="note" role="status">
            {data?.hasMore !== false
              ? 'The first inactive keys that match. To see others, type more of the key.'
              : plural(found.length, 'inactive key')}
          </p>
          <ul class="keys">
            {found.map((address) => (
              <li key={address}>
                <KeyLink address={address} />
              </li>
            ))}
          </ul>
        </>
      )}
      {isAbsent &&
        (data === undefined || error !== undefined ? (
          <p class="note">
            Does not run: <KeyLink address={search} />
          </p>
        ) : (
          <p class="note">
            {nameText(search)} has no process and no saved state.{' '}
            {canWrite && <KeyLink address={search} text="Start it with a call" />}
          </p>
        ))}
    </section>
  );
}

const addressOf = ({ entity, key }: FoundKey): string => `${entity}/${key}`;

export function Entities() {
  const { data, error } = usePolled<EntityList>('entities');
  if (data === undefined) return <p class="card empty">{error ?? 'Asking the nodes…'}</p>;
  const problem = error ?? data.problem;
  if (data.entities.length === 0 && problem === undefined)
    return (
      <p class="card empty">
        No node of this cluster has entities. Define one with entity(), and give it to the option entities of
        startNode().
      </p>
    );
  return (
    <>
      {problem !== undefined && <p class="card error">{problem}</p>}
      {data.entities.map((entity) => (
        <Entity key={entity.name} entity={entity} />
      ))}
      {data.memory && <Memory nodes={data.memory} />}
      <Moves moves={data.moves} left={data.left ?? []} />
      <p class="soft">{assignedBy(data.coordinators)}</p>
    </>
  );
}

function assignedBy(coordinators: readonly string[]): string {
  if (coordinators.length === 0) return 'The nodes have not agreed yet which of them assigns keys to nodes.';
  const each = coordinators.length > 1 ? ', each for the nodes that it is connected to' : '';
  return `Keys are assigned to nodes by ${coordinators.join(' and ')}${each}.`;
}

function Memory({ nodes }: { readonly nodes: NonNullable<EntityList['memory']> }) {
  return (
    <section class="card">
      <header>
        <h2>Memory of keys</h2>
        <p>Above the budget of its OS process, a node evicts idle keys</p>
      </header>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Node</th>
              <th class="number">Estimate</th>
              <th class="number">Budget</th>
              <th>Heap</th>
            </tr>
          </thead>
          <tbody>
            {nodes.map(({ node, bytes, budgetBytes, isHeapFull }) => (
              <tr key={node}>
                <td>
                  <NodeName name={node} />
                </td>
                <td class="number">{sizeText(bytes)}</td>
                <td class="number">{sizeText(budgetBytes)}</td>
                <td class={isHeapFull ? 'warn' : ''}>
                  {isHeapFull ? 'nearly full: refuses new keys' : 'has room'}
                </td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </section>
  );
}

function Entity({ entity }: { readonly entity: EntityRow }) {
  const { name, isSingleton, hosts } = entity;
  const running = hosts.reduce((sum, { runningKeys }) => sum + runningKeys, 0);
  const owners = hosts.filter(({ shards }) => shards > 0);
  const host = hosts.find(({ runningKeys }) => runningKeys > 0);
  const hasEvicted = hosts.some(({ evictions }) => evictions !== undefined);
  return (
    <section class="card">
      <header>
        <h2>{name}</h2>
        <p>
          {!isSingleton ? (
            `${plural(running, 'key')} ${running === 1 ? 'runs' : 'run'}`
          ) : host === undefined ? (
            <>
              <KeyLink address={name} text="Does not run" />. The next message starts it.
            </>
          ) : (
            <ProcessLink to={{ node: isRecorded() ? host.node : '', pid: name }}>
              Runs on {host.node}
            </ProcessLink>
          )}
        </p>
      </header>
      {!isSingleton && (
        <div class="shares" aria-hidden="true">
          {owners.map(({ node, shards }) => (
            <span key={node} title={`${node}: ${shards} shards`} style={{ flexGrow: shards }} />
          ))}
        </div>
      )}
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Node</th>
              <th class="number">Running keys</th>
              {hasEvicted && <th class="number">Evictions</th>}
              <th class="number">Shards</th>
              <th class="number wide">Shards that move away</th>
              <th>State</th>
            </tr>
          </thead>
          <tbody>
            {hosts.map(({ node, runningKeys, evictions = 0, shards, movingShards, hasLease }) => (
              <tr key={node}>
                <td>
                  <NodeName name={node} />
                </td>
                <td class="number">{countText(runningKeys)}</td>
                {hasEvicted && <td class="number">{countText(evictions)}</td>}
                <td class="number">{countText(shards)}</td>
                <td class="number wide">{countText(movingShards)}</td>
                <td class={hasLease ? '' : 'warn'}>{hasLease ? 'ready' : 'waits until it may run keys'}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <FailingAlarms entity={entity} />
      {!isSingleton && <Keys entity={name} />}
    </section>
  );
}

function FailingAlarms({ entity }: { readonly entity: EntityRow }) {
  const { name: entityName, hosts } = entity;
  const count = hosts.reduce((sum, { keysWithFailingAlarms = 0 }) => sum + keysWithFailingAlarms, 0);
  if (count === 0) return null;
  return (
    <div class="scroll">
      <table aria-label="Failing alarms">
        <thead>
          <tr>
            <th>{plural(count, 'key')} with a failing alarm</th>
            <th>Alarm</th>
            <th class="number">Attempts</th>
            <th>Last error</th>
          </tr>
        </thead>
        <tbody>
          {hosts
            .flatMap(({ failingAlarms = [] }) => failingAlarms)
            .map(({ key, name, attempts, error }) => (
              <tr key={key}>
                <td>
                  <KeyLink
                    address={key === '' ? entityName : `${entityName}/${key}`}
                    text={key || entityName}
                  />
                </td>
                <td>{name}</td>
                <td class="number warn">{countText(attempts)}</td>
                <td class="wrap">{error}</td>
              </tr>
            ))}
        </tbody>
      </table>
    </div>
  );
}
