import { partsOf } from './text.ts';

/** On a narrow screen, the host is in a line of its own. */
export function NodeName({ name }: { readonly name: string }) {
  const [alive, host] = partsOf(name);
  return (
    <>
      {alive}
      <span class="host">@{host}</span>
    </>
  );
}
