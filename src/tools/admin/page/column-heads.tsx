interface Column {
  readonly title: string;
  /** `wide` and `wider`: narrow screens have no space for it. */
  readonly width: string;
}

interface ColumnHeadsProps<C extends Column> {
  readonly columns: readonly C[];
  /** The column that orders the rows. */
  readonly order: C | undefined;
  readonly setSort: (title: string) => void;
}

/** The heads of columns with numbers. A click on a head puts the rows with the largest numbers first. */
export function ColumnHeads<C extends Column>({ columns, order, setSort }: ColumnHeadsProps<C>) {
  return columns.map((column) => (
    <th
      key={column.title}
      class={`number ${column.width}`}
      aria-sort={order === column ? 'descending' : undefined}
    >
      <button type="button" onClick={() => setSort(column.title)}>
        {column.title}
      </button>
    </th>
  ));
}
