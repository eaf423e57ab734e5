import type { ComponentChildren } from 'preact';
import { type Fields, field, hrefWith } from './address.ts';
import { nameText } from './text.ts';

export interface ProcessId {
  /** Empty if `pid` is the address of an entity's key, whose process may run on any node, or on none. */
  readonly node: string;
  /**
   * The pid, a name, or an entity and its key: `room/42`. With a name, the page also follows the process that
   * replaces it.
   */
  readonly pid: string;
  /** Of a key: the task to show first. */
  readonly task?: string | undefined;
}

/** The fields of the URL that open a panel. All others of a panel are below `key`. */
export const panelFields = ({ node, pid, task = '' }: ProcessId): Fields => ({
  key: pid,
  'key/node': node,
  'key/task': task,
});

export function openPanel(): ProcessId | undefined {
  const pid = field('key');
  return pid === '' ? undefined : { pid, node: field('key/node'), task: field('key/task') || undefined };
}

interface Props {
  /** `order/42`, or the name of a singleton. */
  readonly address: string;
  /** The task that the panel shows first. */
  readonly task?: string | undefined;
  readonly text?: string;
}

/** The panel also finds the process after it has moved to another node, so the link names no node. */
export function KeyLink({ address, task, text = address }: Props) {
  return (
    <a class="link" title={nameText(text)} href={hrefWith(panelFields({ node: '', pid: address, task }))}>
      {nameText(text)}
    </a>
  );
}

export function ProcessLink(props: {
  readonly to: ProcessId;
  readonly class?: string;
  readonly children: ComponentChildren;
}) {
  return (
    <a class={props.class ?? 'link'} href={hrefWith(panelFields(props.to))}>
      {props.children}
    </a>
  );
}
