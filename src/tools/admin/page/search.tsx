import { useEffect, useRef } from 'preact/hooks';

/** The search field of the page. The key `/` moves the focus to it. */
export function Search({ text, change }: { readonly text: string; readonly change: (text: string) => void }) {
  const input = useRef<HTMLInputElement>(null);
  useEffect(() => {
    const focus = (event: KeyboardEvent): void => {
      const isTyping = (event.target as Element).closest('input, select, textarea, dialog') !== null;
      if (event.key !== '/' || isTyping) return;
      event.preventDefault();
      input.current?.focus();
    };
    addEventListener('keydown', focus);
    return () => removeEventListener('keydown', focus);
  }, []);
  return (
    <input
      ref={input}
      class="search"
      type="search"
      aria-label="Search processes, keys, groups and names"
      aria-keyshortcuts="/"
      placeholder="Search name, key or pid"
      value={text}
      onInput={(event) => change(event.currentTarget.value)}
    />
  );
}
