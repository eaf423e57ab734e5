/** What the page can change, if the server allows it. */
import { useState } from 'preact/hooks';
import { findRounding } from '../../inspect/rounded-numbers.ts';
import type { CallAnswer, ProcessView } from '../dashboard/messages.ts';
import { change } from './data.ts';
import type { ProcessId } from './key-link.tsx';
import { Value } from './value.tsx';

export interface Change {
  readonly label: string;
  /** Says what will happen. */
  readonly warning: string;
  /** What the change applies to, if that can vary while the question is open. The question then goes. */
  readonly subject?: string;
  /** Returns what has happened. */
  readonly run: () => Promise<string>;
}

/** A change whose question the server words. */
export interface DescribedChange {
  readonly label: string;
  readonly describe: () => Promise<Change>;
}

interface Result {
  readonly text: string;
  readonly isError: boolean;
}

const tried = async (work: () => Promise<string>): Promise<Result> => {
  try {
    return { text: await work(), isError: false };
  } catch (error) {
    return { text: (error as Error).message, isError: true };
  }
};

/**
 * Not made in the component, because Preact calls each new `ref` function: the button would take the focus at
 * each change of the page.
 */
const focus = (button: HTMLButtonElement | null): void => button?.focus();

interface ChangesProps {
  readonly changes: readonly (Change | DescribedChange)[];
  /** The button that changes nothing. */
  readonly refusal?: string;
}

/** A button for each change. Before a change begins, the user must confirm it. */
export function Changes({ changes, refusal = 'Cancel' }: ChangesProps) {
  const [last, ask] = useState<(Change & { readonly button: string }) | undefined>();
  const isCurrent =
    last?.subject === undefined || changes.some((one) => 'subject' in one && one.subject === last.subject);
  const asked = isCurrent ? last : undefined;
  const [result, setResult] = useState<Result | undefined>();
  const [isRunning, setRunning] = useState(false);
  const run = async (work: Change['run']): Promise<void> => {
    ask(undefined);
    setRunning(true);
    setResult(await tried(work));
    setRunning(false);
  };
  const press = (one: Change | DescribedChange): void => {
    setResult(undefined);
    if ('run' in one) ask({ ...one, button: one.label });
    else
      void run(async () => {
        ask({ ...(await one.describe()), button: one.label });
        return '';
      });
  };
  return (
    <div class="changes">
      {changes.map((one) => (
        <button
          key={one.label}
          type="button"
          class="button"
          disabled={isRunning}
          aria-expanded={one.label === asked?.button}
          onClick={() => press(one)}
        >
          {one.label}
        </button>
      ))}
      {asked !== undefined && (
        <fieldset class="warning">
          <p role="alert">{asked.warning}</p>
          <button type="button" class="button danger" onClick={() => run(asked.run)}>
            Yes, {asked.label.toLowerCase()}
          </button>
          <button ref={focus} type="button" class="button" onClick={() => ask(undefined)}>
            {refusal}
          </button>
        </fieldset>
      )}
      <p role="status" class={result?.isError ? 'bad' : 'soft'}>
        {isRunning ? 'Waiting for the answer…' : result?.text}
      </p>
    </div>
  );
}

interface Draft {
  readonly method: string;
  /** JSON values with commas between them. */
  readonly args: string;
}

interface CallProps {
  readonly id: ProcessId;
  readonly language: ProcessView['language'];
  readonly methods: readonly string[];
  readonly draft: Draft;
  readonly setDraft: (draft: Draft) => void;
}

export function Call({ id, language, methods, draft, setDraft }: CallProps) {
  const { method, args } = draft;
  const [result, setResult] = useState<Result | undefined>();
  const [isRunning, setRunning] = useState(false);
  const call = async (event: Event): Promise<void> => {
    event.preventDefault();
    setRunning(true);
    setResult(
      await tried(async () => {
        const wish = { ...id, method: method.trim(), args: valuesOf(args) };
        return (await change<CallAnswer>('call', wish)).answer;
      }),
    );
    setRunning(false);
  };
  return (
    <section>
      <h3>Call a method</h3>
      <form class="tools" onSubmit={call}>
        <label class="grow">
          Method
          <input
            required
            autocomplete="off"
            value={method}
            onInput={(event) => setDraft({ method: event.currentTarget.value, args })}
          />
        </label>
        <label class="grow">
          Arguments as JSON
          <input
            autocomplete="off"
            placeholder={'"apples", 3'}
            value={args}
            onInput={(event) => setDraft({ method, args: event.currentTarget.value })}
          />
        </label>
        <button type="submit" class="button" disabled={isRunning}>
          {isRunning ? 'Calling…' : 'Call'}
        </button>
      </form>
      {methods.length > 0 && (
        <ul class="keys" aria-label="Methods">
          {methods.map((name) => (
            <li key={name}>
              <button type="button" class="link light" onClick={() => setDraft({ method: name, args })}>
                {name}
              </button>
            </li>
          ))}
        </ul>
      )}
      {language !== 'JavaScript' && (
        <p class="soft">
          A GenServer gets {language === 'Elixir' ? '{:method, argument, …}' : '{method, argument, …}'}. To
          send any other request, write it as the method, in {language} syntax:{' '}
          {language === 'Elixir' ? '{:get, "apples"}' : '{get, <<"apples">>}'}
        </p>
      )}
      <div role="status">
        {result !== undefined &&
          (result.isError ? <p class="bad">{result.text}</p> : <Value text={result.text} />)}
      </div>
    </section>
  );
}

function valuesOf(args: string): unknown {
  let values: unknown;
  try {
    values = JSON.parse(`[${args}]`);
  } catch {
    throw new Error(
      'The arguments are not JSON. Put strings in double quotes, and commas between arguments.',
    );
  }
  const rounding = findRounding(`[${args}]`);
  if (rounding !== undefined) throw new Error(`${rounding}. Write it as a string.`);
  return values;
}
