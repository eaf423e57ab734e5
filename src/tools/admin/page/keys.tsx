/** Lists the keys of an entity, by name or by one of its indexes. */
import { useState } from 'preact/hooks';
import type { IndexPage, IndexQuery, KeyList } from '../dashboard/messages.ts';
import { usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Pager } from './pager.tsx';
import type { OpenProcess } from './process.tsx';
import { partsOf } from './text.ts';

interface Props {
  readonly entity: string;
  readonly open: OpenProcess;
}

export function Keys({ entity, open }: Props) {
  const indexes = usePolled<readonly (readonly string[])[]>('indexes', { entity }).data ?? [];
  const [chosen, choose] = useState('');
  const fields = indexes.find((one) => one.join(', ') === chosen);
  return (
    <>
      {indexes.length > 0 && (
        <div class="tools above">
          <label>
            List keys by
            <select value={chosen} onChange={(event) => choose(event.currentTarget.value)}>
              <option value="">key</option>
              {indexes.map((one) => (
                <option key={one.join()} value={one.join(', ')}>
                  {one.join(', ')}
                </option>
              ))}
            </select>
          </label>
        </div>
      )}
      {fields === undefined ? (
        <ByName entity={entity} after="" open={open} />
      ) : (
        <ByIndex key={chosen} entity={entity} fields={fields} open={open} />
      )}
    </>
  );
}

/** Each page begins where the one before ends now, because keys come and go. */
function ByName({ entity, after, open }: Props & { readonly after: string }) {
  const { data, error } = usePolled<KeyList>('keys', { entity, after });
  const [showsNext, showNext] = useState(false);
  const last = data?.hasMore ? data.keys.at(-1)?.key : undefined;
  return (
    <>
      {error !== undefined ? (
        <p class="error">{error}</p>
      ) : (
        <ul class="keys" aria-label="Keys">
          {data?.problem !== undefined && <li class="bad">{data.problem}</li>}
          {data?.keys.map(({ key, node }) => (
            <li key={key}>
              <KeyLink address={`${entity}/${key}`} text={key} open={open} />{' '}
              <span class="soft">{node === undefined ? 'inactive' : partsOf(node)[0]}</span>
            </li>
          ))}
          {last !== undefined && !showsNext && (
            <li>
              <button type="button" class="link" onClick={() => showNext(true)}>
                More keys
              </button>
            </li>
          )}
        </ul>
      )}
      {last !== undefined && showsNext && <ByName entity={entity} after={last} open={open} />}
    </>
  );
}

type Filter = Omit<IndexQuery, 'fields' | 'after'>;

function ByIndex({ entity, fields, open }: Props & { readonly fields: readonly string[] }) {
  const [filter, setFilter] = useState<Filter>({ values: [], from: '', to: '', reverse: false });
  const [pages, turn] = useState<readonly string[]>(['']);
  const query: IndexQuery = { fields, ...filter, after: pages.at(-1)! };
  const { data, error, isOld } = usePolled<IndexPage>('indexed-keys', {
    entity,
    query: JSON.stringify(query),
  });
  const apply = (next: Filter): void => {
    setFilter(next);
    turn(['']);
  };
  return (
    <>
      <FilterForm fields={fields} apply={apply} />
      {error !== undefined && <p class="error">{error}</p>}
      {data !== undefined && error === undefined && (
        <>
          <p class="note clipped" role="status">
            {data.rows.length === 0 ? 'No keys' : 'Keys'} for <code>{data.options}</code>
          </p>
          {data.rows.length > 0 && <Rows {...{ entity, fields, open }} rows={data.rows} />}
          <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
        </>
      )}
    </>
  );
}

/** An index finds equal values of its first fields, and a range of the next. So each value unlocks a field. */
function FilterForm(props: { readonly fields: readonly string[]; readonly apply: (filter: Filter) => void }) {
  const { fields, apply } = props;
  const [draft, setDraft] = useState<Filter>({ values: [], from: '', to: '', reverse: false });
  const { values } = draft;
  const sorted = fields[values.length];
  const setValue = (at: number, text: string): void => {
    const next = text === '' ? values.slice(0, at) : Object.assign([...values], { [at]: text });
    // The bounds were meant for another field.
    setDraft({ ...draft, values: next, ...(next.length !== values.length && { from: '', to: '' }) });
  };
  return (
    <form
      class="tools"
      onSubmit={(event) => {
        event.preventDefault();
        apply(draft);
      }}
    >
      {fields.slice(0, values.length + 1).map((field, at) => (
        <label key={field}>
          {field} is
          <input value={values[at] ?? ''} onInput={(event) => setValue(at, event.currentTarget.value)} />
        </label>
      ))}
      {sorted !== undefined &&
        (['from', 'to'] as const).map((bound) => (
          <label key={bound}>
            {sorted} {bound === 'to' ? 'before' : bound}
            <input
              value={draft[bound]}
              onInput={(event) => setDraft({ ...draft, [bound]: event.currentTarget.value })}
            />
          </label>
        ))}
      <label class="check">
        <input
          type="checkbox"
          checked={draft.reverse}
          onChange={(event) => setDraft({ ...draft, reverse: event.currentTarget.checked })}
        />
        Descending
      </label>
      <button type="submit" class="button">
        List
      </button>
    </form>
  );
}

function Rows(props: Props & Pick<IndexPage, 'rows'> & Pick<IndexQuery, 'fields'>) {
  const { entity, fields, rows, open } = props;
  return (
    <div class="scroll">
      <table class="indexed" aria-label={`Keys of ${entity}`}>
        <thead>
          <tr>
            <th>Key</th>
            {fields.map((field) => (
              <th key={field}>{field}</th>
            ))}
            <th class="wider">Other fields</th>
          </tr>
        </thead>
        <tbody>
          {rows.map(({ key, values, state }) => (
            <tr key={key}>
              <td>
                <KeyLink address={`${entity}/${key}`} text={key} open={open} />
              </td>
              {values.map((value, at) => (
                <td key={fields[at]}>
                  <code>{value}</code>
                </td>
              ))}
              <td class="wider soft">
                <code>{state}</code>
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}
