import { useState } from 'preact/hooks';
import { layOut } from './lay-out.ts';
import { countText } from './text.ts';

/** In characters. Narrow screens break longer lines. */
const WIDTH = 60;
const SHOWN_LINES = 100;

/** Shows a long value in several lines. */
export function Value({ text }: { readonly text: string }) {
  const [isWhole, setWhole] = useState(false);
  const lines = layOut(text, WIDTH).split('\n');
  const hidden = isWhole ? 0 : lines.length - SHOWN_LINES;
  return (
    <>
      <pre>{(hidden > 0 ? lines.slice(0, SHOWN_LINES) : lines).join('\n')}</pre>
      {hidden > 0 && (
        <button type="button" class="link" onClick={() => setWhole(true)}>
          Show {countText(hidden)} more lines
        </button>
      )}
    </>
  );
}
