import { useState } from 'preact/hooks';
import { useField } from './address.ts';

/**
 * Returns whether a `<details>` is open, and its attributes. The URL holds what a person has changed. That is
 * no navigation, so Back still closes the panel.
 */
export function useFold(name: string, isWanted: boolean) {
  const [isOpenAtFirst] = useState(isWanted);
  const [text, set] = useField(name, 'replace');
  const open = text === '' ? isOpenAtFirst : text === 'open';
  const onToggle = ({ currentTarget }: { readonly currentTarget: HTMLDetailsElement }): void => {
    if (currentTarget.open !== open) set(open ? 'closed' : 'open');
  };
  return [open, { open, onToggle }] as const;
}
