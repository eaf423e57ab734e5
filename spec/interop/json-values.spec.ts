import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { actor, entity, json, ReplyError, singleton, supervisor } from '../../src/index.ts';
import { linesOfElixir } from '../support/elixir.ts';
import { needs } from '../support/needs.ts';
import { Lab } from './lab.ts';

const SCRIPT = new URL('./fixtures/json_values.exs', import.meta.url).pathname;

/**
 * The lines that `json_values.exs` prints. Most values are results of functions and actors in this file that return what they got, as JSON
 * text.
 */
const expected: readonly (readonly [title: string, value: string])[] = [
  ['atom', String.raw`"[\"ok\"]"`],
  ['nothing', '"[[null,true]]"'],
  ['map', String.raw`"[{\"deep\":{\"x\":[1,2]},\"list\":[[\"a\",1]],\"name\":\"ada\"}]"`],
  ['number_keys', String.raw`"[{\"1\":\"a\"}]"`],
  ['large', String.raw`"[\"18446744073709551616\"]"`],
  ['float', '"[2]"'],
  ['charlist', '"[[97,98]]"'],
  ['date', String.raw`"[\"2026-01-02\"]"`],
  ['time', String.raw`"[\"08:30:00.250\"]"`],
  ['naive', String.raw`"[\"2026-01-02T08:30:00\"]"`],
  ['utc', String.raw`"[\"2026-01-02T08:30:00.000001Z\"]"`],
  ['zone', String.raw`"[\"2026-07-02T10:00:00.5+02:00\"]"`],
  ['decimal', String.raw`"[\"12.50\"]"`],
  ['huge_decimal', String.raw`"[\"1E+1000000000\"]"`],
  ['set', '"[[3]]"'],
  ['text_set', String.raw`"[[\"b\"]]"`],
  ['range', '"[[1,4,7]]"'],
  ['uri', String.raw`"[\"https://ada@example.com:8080/a?b=c#d\"]"`],
  ['plain_uri', String.raw`"[\"http://example.com\"]"`],
  ['struct', String.raw`"[{\"id\":1,\"on\":\"2026-01-02\",\"tags\":[\"new\"]}]"`],
  [
    'results',
    '[{"at", "1970-01-01T00:00:00.000Z"}, {"big", 1180591620717411303424}, {"list", [1, nil]}, {"own", "instead"}]',
  ],
  ['rpc', String.raw`"[{\"id\":\"x\"}]"`],
  ['terms', '{:ok, %{id: 1}}'],
  ['call', String.raw`"[{\"id\":\"x\"},\"2026-01-02\"]"`],
  ['cast', String.raw`"{\"id\":\"cast\"}"`],
  ['send', String.raw`"[\"event\",{\"id\":\"sent\"}]"`],
  ['error', '{:error, %{"since" => "1970-01-01T00:00:00.000Z"}}'],
  ['later', '[{"got", %{"id" => 1}}]'],
  ['state', '[]'],
  ['arguments of a child', String.raw`"{\"id\":\"first\"}"`],
  ['arguments of a spawned actor', String.raw`"{\"id\":\"second\"}"`],
  ['entity', String.raw`"42 {\"who\":\"ada\"}"`],
  ['entity after a cast', String.raw`"{\"who\":\"2026-01-02\"}"`],
  ['singleton', String.raw`"[{\"job\":\"resize\"}]"`],
];

/** Since OTP 26, the order of atom keys in a map differs from run to run. */
const inOrder = (_key: string, value: unknown): unknown =>
  value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value;
const show = (...args: unknown[]): string => JSON.stringify(args, inOrder);
const results = () => ({
  at: new Date(0),
  big: 2n ** 70n,
  list: [1, undefined],
  none: undefined,
  own: { toJSON: () => 'instead' },
});

const Pages = actor(
  'pages',
  (self, first?: unknown) => {
    let kept = first;
    self.onMessage((message) => {
      kept = message;
    });
    return {
      show,
      keep: (value: unknown) => {
        kept = value;
      },
      kept: () => JSON.stringify(kept),
      refuse: () => {
        throw new ReplyError('closed', { data: { since: new Date(0) } });
      },
      later: (value: unknown) => {
        const reply = self.deferReply();
        setImmediate(() => reply.reply({ got: value, none: undefined }));
        return reply;
      },
    };
  },
  { values: 'json' },
);

const Room = entity(
  'room',
  (_self, key: string) => {
    let last: unknown;
    return {
      join: (who: unknown) => {
        last = who;
        return `${key} ${JSON.stringify(who)}`;
      },
      last: () => JSON.stringify(last),
    };
  },
  { values: 'json' },
);
const Queue = singleton('queue', () => ({ submit: show }), { values: 'json' });

describe('JSON values from Elixir', needs('Elixir'), () => {
  let lab: Lab;
  let lines: Map<string, string>;

  beforeAll(async () => {
    lab = await Lab.open();
    const node = await lab.node('ours', {
      actors: [Pages],
      entities: [Room, Queue],
      exports: { pages: json({ show, results }), raw: { echo: (value: unknown) => value } },
    });
    node.spawn(Pages, [], { name: 'pages' });
    node.spawn(
      supervisor('workers', {}, () => []),
      [],
      { name: 'workers' },
    );
    lines = await linesOfElixir(SCRIPT, lab, node.name);
  });

  afterAll(() => lab?.close());

  it.each(expected)('Elixir prints "%s: %s"', (title, value) => {
    expect(lines.get(title), [...lines].join('\n').slice(-500)).toBe(value);
  });
});
