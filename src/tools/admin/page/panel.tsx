import type { ComponentChildren } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { isRecorded } from './data.ts';
import { clipped, nameText } from './text.ts';

interface Props {
  readonly id: string;
  readonly title: string;
  readonly subtitle: string;
  readonly error: string | undefined;
  readonly closed: () => void;
  readonly children: ComponentChildren;
}

/** A dialog at the side of the page, for the details of a process or a key. */
export function Panel({ id, title, subtitle, error, closed, children }: Props) {
  const dialog = useRef<HTMLDialogElement>(null);
  // In the report of a simulation, the dialog is not modal, so that the timeline can still be used.
  useEffect(() => (isRecorded() ? dialog.current?.show() : dialog.current?.showModal()), []);
  const close = (): void => dialog.current?.close();
  return (
    // biome-ignore lint/a11y/useKeyWithClickEvents: a click beside the dialog does the same as the key Escape
    <dialog
      ref={dialog}
      aria-labelledby={id}
      onClose={closed}
      onClick={(event) => event.target === dialog.current && close()}
    >
      <header>
        <div>
          <h2 id={id} class="clipped">
            {nameText(title)}
          </h2>
          <p class="soft clipped">{clipped(subtitle)}</p>
        </div>
        <button type="button" class="button" onClick={close}>
          Close
        </button>
      </header>
      {error !== undefined && <p class="error">{error}</p>}
      {children}
    </dialog>
  );
}
