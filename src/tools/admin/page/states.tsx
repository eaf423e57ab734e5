import type { ChartEvent, ChartState } from '../../inspect/index.ts';

/** Gets the type of an event that a person wants to send. */
type Send = (event: string) => void;

/** Shows a state of an XState machine, and the states inside it, as a list. The active states are marked. */
export function States({ state, send }: { readonly state: ChartState; readonly send: Send | undefined }) {
  const { name, type, isActive, events, states } = state;
  return (
    <li class={isActive ? 'active' : ''} aria-current={isActive ? 'true' : undefined}>
      <span class="state">
        <b>{name}</b>
        {type !== 'atomic' && type !== 'compound' && <span class="tag">{type}</span>}
        {isActive && <span class="hidden-text">active</span>}
      </span>
      {events.map((event) => (
        <Event key={`${event.name} ${event.targets}`} event={event} send={isActive ? send : undefined} />
      ))}
      {states.length > 0 && (
        <ul>
          {states.map((inner) => (
            <States key={inner.name} state={inner} send={send} />
          ))}
        </ul>
      )}
    </li>
  );
}

function Event({ event, send }: { readonly event: ChartEvent; readonly send: Send | undefined }) {
  const { name, canBeSent, targets } = event;
  return (
    <span class="event">
      {send !== undefined && canBeSent ? (
        <button type="button" class="link" onClick={() => send(name)}>
          {name}
        </button>
      ) : (
        name
      )}
      {targets.length > 0 && <span class="soft"> → {targets.join(' or ')}</span>}
    </span>
  );
}
