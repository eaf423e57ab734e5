/** The picture of the cluster: a dot for each node, and a line for each connection with its traffic. */
import { useState } from 'preact/hooks';
import type { LinkState, NodeState, Snapshot } from '../dashboard/messages.ts';
import { useWidth } from './data.ts';
import {
  delayOf,
  hasProblem,
  languageOf,
  leftText,
  partsOf,
  plural,
  sizeText,
  timeText,
  trafficText,
} from './text.ts';

/**
 * With more nodes, the dots are small, and only some have a name beside them: the chosen node, nodes that are
 * not connected, and some nodes with other problems.
 */
export const NAMED_NODES = 16;
/** With more links, their texts would cover each other. */
const NAMED_LINKS = 6;
/** With more links, the picture would show nothing. It has the busiest, and all links of the chosen node. */
export const SHOWN_LINKS = 60;
/** Movement costs the browser time, and shows nothing if everything moves. */
const MOVING_LINKS = 12;
const NARROW = 500;
const STUCK_BYTES = 100_000;
/** In a recorded simulation, at most this many links have a text. It says what is wrong with the link. */
const NAMED_FAULTS = 12;

interface Props {
  readonly snapshot: Snapshot;
  readonly chosen: string | undefined;
  readonly choose: (node: string | undefined) => void;
}

/** The table of nodes has the same numbers, for screen readers and the keyboard. */
export function Graph({ snapshot, chosen, choose }: Props) {
  const [ref, width] = useWidth();
  const { nodes, links, absent, left = [] } = snapshot;
  const names = [...new Set([...nodes, ...absent, ...left].map(({ name }) => name))];
  const [pointed, point] = useState<string | undefined>();
  /** The node whose links the picture describes. */
  const seen = names.includes(pointed ?? '') ? pointed : chosen;
  const isSmall = names.length <= NAMED_NODES;
  const height = Math.min(
    names.length <= 2 ? 220 : 400,
    Math.max(names.length <= 2 ? 200 : 320, width * 0.55),
  );
  const radius = isSmall ? (width < NARROW ? 25 : 28) : Math.max(4, Math.min(10, 300 / names.length));
  const places = placesOf(names, width, height, isSmall ? radius + 42 : 84, isSmall ? radius + 42 : 36);
  const stateOf = (node: NodeState): string =>
    conditionOf(node) || (hasProblem(snapshot, node.name) ? 'slow' : isKnown(node) ? '' : 'new');
  const troubled = troubledOf(nodes.map((node) => ({ ...node, state: stateOf(node) })));
  const byTraffic = links.map(({ bytesPerSecond = 0 }) => bytesPerSecond).sort((a, b) => b - a);
  const busyFrom = Math.max(1_000, (byTraffic[0] ?? 0) / 10, byTraffic[MOVING_LINKS] ?? 0);
  const namedLinks =
    snapshot.nodes[0]?.condition === undefined
      ? links.length <= (width < NARROW ? NAMED_LINKS / 2 : NAMED_LINKS)
        ? links
        : []
      : links.filter(({ condition }) => condition?.text !== '').slice(0, NAMED_FAULTS);
  const isOfSeen = ({ from, to }: LinkState): boolean => from === seen || to === seen;
  return (
    <div class="graph" ref={ref}>
      <svg
        height={height}
        viewBox={`0 0 ${Math.max(1, width)} ${height}`}
        role="img"
        aria-label={`${plural(nodes.length, 'node')} with ${plural(snapshot.linkCount, 'link')}. The table of nodes has the numbers.`}
      >
        {links
          .filter((link, index) => index < SHOWN_LINKS || link.condition?.text || isOfSeen(link))
          .map((link) => (
            <Line
              key={`${link.from} ${link.to}`}
              link={link}
              places={places}
              isFaint={seen !== undefined && !isOfSeen(link)}
              isBusy={(link.bytesPerSecond ?? 0) > busyFrom}
              isThin={!isSmall}
            />
          ))}
        {(seen === undefined ? namedLinks : links.filter(isOfSeen)).map((link) => (
          <LineText key={`${link.from} ${link.to}`} link={link} places={places} />
        ))}
        {nodes.map((node) => (
          <Dot
            key={node.name}
            name={node.name}
            place={places.get(node.name)!}
            radius={radius}
            isSmall={isSmall}
            isNamed={isSmall || node.name === seen || troubled.has(node.name)}
            kind={`${stateOf(node)} ${node.name === chosen ? 'chosen' : ''}`}
            language={node.isErlang ? languageOf(node) : undefined}
            inside={isSmall ? insideOf(node) : ''}
            trouble={troubleOf(node, hasProblem(snapshot, node.name))}
            choose={() => choose(node.name === chosen ? undefined : node.name)}
            point={point}
          />
        ))}
        {absent
          .filter(({ name }) => !left.some((node) => node.name === name))
          .map(({ name }) => (
            <Dot
              key={name}
              name={name}
              place={places.get(name)!}
              radius={radius}
              isSmall={isSmall}
              isNamed
              kind="absent"
              inside={isSmall ? '?' : ''}
              trouble="not connected"
            />
          ))}
        {left.map((node) => (
          <Dot
            key={node.name}
            name={node.name}
            place={places.get(node.name)!}
            radius={radius}
            isSmall={isSmall}
            isNamed={isSmall || node.isMissed}
            kind={node.isMissed ? 'absent' : 'left'}
            inside=""
            trouble={leftText(node)}
          />
        ))}
      </svg>
    </div>
  );
}

const conditionOf = ({ error, isSlow, condition }: NodeState): string =>
  error !== undefined ? 'bad' : condition === 'down' ? 'off' : isSlow ? 'slow' : '';

/** Whether the node has answered. Before that, its state is unknown. */
export const isKnown = ({ processes, condition }: NodeState): boolean =>
  processes !== undefined || condition !== undefined;

/** Says why the node has another colour than the others. In a recording, the text inside the node says it. */
const troubleOf = ({ error, isSlow, condition }: NodeState, isBehind: boolean): string | undefined => {
  if (condition !== undefined) return undefined;
  return error !== undefined ? 'no answer' : isSlow ? 'slow' : isBehind ? 'mailbox grows' : undefined;
};

function insideOf(node: NodeState): string {
  const { condition } = node;
  if (condition !== undefined) return condition === 'up' ? '' : condition;
  const delay = delayOf(node);
  return delay === undefined ? '' : timeText(delay);
}

/** Returns the nodes with the worst problems, but not two so near to each other that their names overlap. */
function troubledOf(nodes: readonly (NodeState & { readonly state: string })[]): ReadonlySet<string> {
  const pause = nodes.length / NAMED_NODES;
  const badness = (node: NodeState): number =>
    node.error === undefined ? (delayOf(node) ?? 0) : Number.MAX_VALUE;
  const found: number[] = [];
  const worst = [...nodes.entries()]
    .filter(([, { state }]) => !['', 'new'].includes(state))
    .sort(([, a], [, b]) => badness(b) - badness(a));
  for (const [index] of worst) if (found.every((other) => Math.abs(other - index) > pause)) found.push(index);
  return new Set(found.map((index) => nodes[index]!.name));
}

interface Place {
  readonly x: number;
  readonly y: number;
  /** The direction away from the middle. The name is on that side of the dot, away from the links. */
  readonly towards: { readonly x: number; readonly y: number };
}

function placesOf(
  names: readonly string[],
  width: number,
  height: number,
  marginX: number,
  marginY: number,
): ReadonlyMap<string, Place> {
  const middleX = width / 2;
  const middleY = height / 2;
  if (names.length === 1) return new Map([[names[0]!, { x: middleX, y: middleY, towards: { x: 0, y: 1 } }]]);
  const first = names.length === 2 ? Math.PI : names.length === 4 ? -Math.PI * 0.75 : -Math.PI / 2;
  const radiusX = Math.min(middleX - marginX, names.length <= 6 ? 240 : 420);
  return new Map(
    names.map((name, index) => {
      const angle = first + (index / names.length) * 2 * Math.PI;
      return [
        name,
        {
          x: middleX + Math.cos(angle) * radiusX,
          y: middleY + Math.sin(angle) * (middleY - marginY),
          towards: { x: Math.cos(angle), y: Math.sin(angle) },
        },
      ];
    }),
  );
}

interface LineProps {
  readonly link: LinkState;
  readonly places: ReadonlyMap<string, Place>;
}

function Line({
  link,
  places,
  isFaint,
  isBusy,
  isThin,
}: LineProps & { readonly isFaint: boolean; readonly isBusy: boolean; readonly isThin: boolean }) {
  const { bytesPerSecond = 0, unsentBytes, condition } = link;
  const kind = unsentBytes > STUCK_BYTES ? 'stuck' : (condition?.kind ?? '');
  const a = places.get(link.from)!;
  const b = places.get(link.to)!;
  const line = { x1: a.x, y1: a.y, x2: b.x, y2: b.y };
  const thickness = (1.5 + Math.min(6, Math.log10(1 + bytesPerSecond / 1_000) * 1.5)) / (isThin ? 2 : 1);
  return (
    <g class={`${isFaint ? 'faint' : ''} ${isThin ? 'thin' : ''}`}>
      <line
        class={`link ${kind} ${condition?.isConnected === false ? 'gone' : ''}`}
        {...line}
        stroke-width={thickness}
      />
      {isBusy && <line class="flow" {...line} stroke-width={Math.min(4, thickness)} />}
    </g>
  );
}

/**
 * The width of a letter in the texts of links. A rectangle behind each text hides the link there, and needs
 * the size of the text.
 */
const LETTER = 6.5;
/** The height of a line in these texts. */
const LINE = 15;

function LineText({ link, places }: LineProps) {
  const { encrypted, roundTripMs, bytesPerSecond, unsentBytes, condition } = link;
  const a = places.get(link.from)!;
  const b = places.get(link.to)!;
  // Lines through the middle of the graph cross there, so their texts are nearer to one end.
  const share = places.size > 3 ? 0.36 : 0.5;
  const x = a.x + (b.x - a.x) * share;
  const y = a.y + (b.y - a.y) * share;
  const lines =
    condition === undefined
      ? [
          timeText(roundTripMs),
          unsentBytes > STUCK_BYTES ? `${sizeText(unsentBytes)} wait` : trafficText(bytesPerSecond),
          // With more nodes, a third line would cover other texts.
          ...(encrypted === undefined || places.size > 4 ? [] : [encrypted ? 'encrypted' : 'plain']),
        ]
      : [condition.text];
  const width = Math.max(...lines.map(({ length }) => length)) * LETTER;
  const top = y - (lines.length * LINE) / 2;
  return (
    <>
      <rect class="behind" x={x - width / 2} y={top} width={width} height={lines.length * LINE} />
      {lines.map((line, index) => (
        <text key={index} class="small" x={x} y={top + (index + 0.75) * LINE}>
          {line}
        </text>
      ))}
    </>
  );
}

function Dot(props: {
  readonly name: string;
  readonly place: Place;
  readonly radius: number;
  readonly isSmall: boolean;
  readonly isNamed: boolean;
  readonly kind: string;
  /** Undefined if it runs Beamish. */
  readonly language?: string | undefined;
  readonly inside: string;
  readonly trouble: string | undefined;
  readonly choose?: () => void;
  readonly point?: (name: string | undefined) => void;
}) {
  const { name, place, radius, isSmall, isNamed, kind, language, inside, trouble, choose, point } = props;
  const [alive, host] = partsOf(name);
  const { x, y, towards } = place;
  const nameY = towards.y < -0.1 ? y - radius - 22 : y + radius + 17;
  const side = Math.abs(towards.x) < 0.3 ? '' : towards.x < 0 ? 'end' : 'start';
  return (
    // biome-ignore lint/a11y/noStaticElementInteractions: the table of nodes has a button for the same
    <g
      class={`node ${kind}`}
      onClick={choose}
      onPointerEnter={() => point?.(name)}
      onPointerLeave={() => point?.(undefined)}
    >
      <title>{name}</title>
      {language !== undefined ? (
        <rect
          class="body"
          x={x - radius}
          y={y - radius}
          width={2 * radius}
          height={2 * radius}
          rx={radius / 3}
        />
      ) : (
        <circle class="body" cx={x} cy={y} r={radius} />
      )}
      <text class="inside" x={x} y={y + 4}>
        {inside}
      </text>
      {isNamed && isSmall && (
        <>
          <text x={x} y={nameY}>
            {alive}
          </text>
          <text class={trouble === undefined ? 'small' : 'small trouble'} x={x} y={nameY + 14}>
            {trouble ?? language ?? host}
          </text>
        </>
      )}
      {isNamed && !isSmall && (
        <text class={side} x={x + towards.x * (radius + 6)} y={y + towards.y * (radius + 12) + 4}>
          {alive}
        </text>
      )}
    </g>
  );
}
