import { useEffect, useState } from 'preact/hooks';
import type { IndexPage, IndexQuery, KeyList } from '../dashboard/messages.ts';
import { field, fieldList, go, useField } from './address.ts';
import { usePolled } from './data.ts';
import { KeyLink } from './key-link.tsx';
import { Pager, usePages } from './pager.tsx';
import { partsOf } from './text.ts';

interface Props {
  readonly entity: string;
}

export function Keys({ entity }: Props) {
  const indexes = usePolled<readonly (readonly string[])[]>('indexes', { entity }).data ?? [];
  const [chosen, choose] = useField(`keys/${entity}`);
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
        <ByName entity={entity} after="" page={1} />
      ) : (
        <ByIndex key={chosen} entity={entity} fields={fields} />
      )}
    </>
  );
}

/** Each page begins where the one before ends now, because keys come and go. */
function ByName({ entity, after, page }: Props & { readonly after: string; readonly page: number }) {
  const { data, error } = usePolled<KeyList>('keys', { entity, after });
  const [pages, setPages] = useField(`keys/${entity}/pages`, 'replace');
  const showsNext = page < Number(pages);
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
              <KeyLink address={`${entity}/${key}`} text={key} />{' '}
              <span class="soft">{node === undefined ? 'inactive' : partsOf(node)[0]}</span>
            </li>
          ))}
          {last !== undefined && !showsNext && (
            <li>
              <button type="button" class="link" onClick={() => setPages(String(page + 1))}>
                More keys
              </button>
            </li>
          )}
        </ul>
      )}
      {last !== undefined && showsNext && <ByName entity={entity} after={last} page={page + 1} />}
    </>
  );
}

type Filter = Omit<IndexQuery, 'fields' | 'after'>;

function ByIndex({ entity, fields }: Props & { readonly fields: readonly string[] }) {
  const at = (name: string): string => `keys/${entity}/${name}`;
  const filter: Filter = {
    values: fieldList(at('is')),
    from: field(at('from')),
    to: field(at('to')),
    reverse: field(at('reverse')) !== '',
  };
  const [pages, turn] = usePages(at('page'));
  const query: IndexQuery = { fields, ...filter, after: pages.at(-1)! };
  const { data, error, isOld } = usePolled<IndexPage>('indexed-keys', {
    entity,
    query: JSON.stringify(query),
  });
  const apply = ({ values, from, to, reverse }: Filter): void =>
    go({
      [at('is')]: values,
      [at('from')]: from,
      [at('to')]: to,
      [at('reverse')]: reverse ? 'yes' : '',
      [at('page')]: '',
    });
  return (
    <>
      <FilterForm fields={fields} filter={filter} apply={apply} />
      {error !== undefined && <p class="error">{error}</p>}
      {data !== undefined && error === undefined && (
        <>
          <p class="note clipped" role="status">
            {data.rows.length === 0 ? 'No keys' : 'Keys'} for <code>{data.options}</code>
          </p>
          {data.rows.length > 0 && <Rows {...{ entity, fields }} rows={data.rows} />}
          <Pager pages={pages} next={data.next} isOld={isOld} turn={turn} />
        </>
      )}
    </>
  );
}

/** An index finds equal values of its first fields, and a range of the next, so a value unlocks a field. */
function FilterForm(props: {
  readonly fields: readonly string[];
  readonly filter: Filter;
  readonly apply: (filter: Filter) => void;
}) {
  const { fields, filter, apply } = props;
  const [draft, setDraft] = useState(filter);
  useEffect(() => setDraft(filter), [JSON.stringify(filter)]);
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
  const { entity, fields, rows } = props;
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
                <KeyLink address={`${entity}/${key}`} text={key} />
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
