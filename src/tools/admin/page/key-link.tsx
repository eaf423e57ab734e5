import type { OpenProcess } from './process.tsx';
import { clipped } from './text.ts';

interface Props {
  /** `order/42`, or the name of a singleton. */
  readonly address: string;
  /** The task that the panel shows first. */
  readonly task?: string | undefined;
  readonly text?: string;
  readonly open: OpenProcess;
}

/** The panel also finds the process after it has moved to another node, so the link names no node. */
export function KeyLink({ address, task, text = address, open }: Props) {
  return (
    <button
      type="button"
      class="link"
      title={clipped(text)}
      onClick={() => open({ node: '', pid: address, task })}
    >
      {clipped(text)}
    </button>
  );
}
