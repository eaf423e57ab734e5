import { fieldList, go } from './address.ts';
import { countText } from './text.ts';

/** Returns where each page so far begins, and a function that turns the page. */
export const usePages = (name = 'page') =>
  [['', ...fieldList(name)], (pages: readonly string[]): void => go({ [name]: pages })] as const;

interface Props {
  /** Where each page so far begins. The last one is shown. */
  readonly pages: readonly string[];
  readonly next: string | undefined;
  /** Whether the answer for this page is still missing. Then `next` belongs to another page or filter. */
  readonly isOld: boolean;
  readonly turn: (pages: readonly string[]) => void;
}

export function Pager({ pages, next, isOld, turn }: Props) {
  if (pages.length === 1 && next === undefined) return null;
  return (
    <nav class="pages" aria-label="Pages">
      <button
        type="button"
        class="button"
        disabled={pages.length === 1}
        onClick={() => turn(pages.slice(0, -1))}
      >
        Previous
      </button>
      <span class="soft">{isOld ? 'Asking…' : `Page ${countText(pages.length)}`}</span>
      <button
        type="button"
        class="button"
        disabled={next === undefined || isOld}
        onClick={() => turn([...pages, next!])}
      >
        Next
      </button>
    </nav>
  );
}
