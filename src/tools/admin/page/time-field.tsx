import { field, go } from './address.ts';

interface Props {
  /** The field of the URL. It has milliseconds since 1970, so a link means the same in each time zone. */
  readonly name: string;
  readonly title: string;
  /** Is added to the minute that a person chooses. */
  readonly laterMs: number;
}

export function TimeField({ name, title, laterMs }: Props) {
  const set = (text: string): void =>
    go({ [name]: text && String(Date.parse(text) + laterMs), page: '' }, 'type');
  return (
    <label>
      {title}
      <input
        type="datetime-local"
        max="9999-12-31T23:59"
        value={field(name) && localText(new Date(Number(field(name))))}
        onInput={(event) => set(event.currentTarget.value)}
      />
    </label>
  );
}

function localText(at: Date): string {
  const two = (number: number): string => String(number).padStart(2, '0');
  const day = `${String(at.getFullYear()).padStart(4, '0')}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
  return `${day}T${two(at.getHours())}:${two(at.getMinutes())}`;
}
