/**
 * The messages between the main program and the members, which are Node.js processes with one node each.
 * These messages use the IPC channel of Node.js. Members talk to each other through Beamish.
 */

/**
 * The first instruction to a member. The cookie is in a message, because other users of the machine can read
 * command lines.
 */
export interface StartInstruction {
  readonly type: 'start';
  readonly name: MemberName;
  readonly cookie: string;
  readonly strategy: 'gossip' | 'hosts';
  readonly gossipPort: number;
  readonly epmdPort: number;
  readonly providerPort: number;
  /** Where all members store their entities. */
  readonly folder: string;
}

export type Instruction =
  | StartInstruction
  | { readonly type: 'call'; readonly id: number; readonly to: MemberName; readonly text: string }
  | { readonly type: 'spawn'; readonly on: MemberName }
  | { readonly type: 'place order' | 'pack order' }
  | { readonly type: 'stop' };

/** `node` is the sender. */
export type MemberEvent =
  | { readonly type: 'up'; readonly node: MemberName }
  | { readonly type: 'nodeup'; readonly node: MemberName; readonly peer: string }
  | { readonly type: 'nodedown'; readonly node: MemberName; readonly peer: string; readonly reason: string }
  | CallEvent
  | SpawnEvent
  /** The member owns its share of the orders, so rebalancing will not move them. */
  | { readonly type: 'balanced'; readonly node: MemberName }
  /** The order's first step is committed. */
  | { readonly type: 'paid'; readonly node: MemberName }
  | ResultEvent
  | { readonly type: 'greeted'; readonly node: MemberName; readonly text: string };

export interface CallEvent {
  readonly type: 'called';
  readonly node: MemberName;
  readonly to: MemberName;
  readonly text: string;
  /** The answer, or the error if the call failed. */
  readonly reply: string;
  readonly ok: boolean;
  readonly tookMs: number;
  /** The id of the instruction, or undefined for the calls that members make by themselves. */
  readonly id?: number;
}

/** `node` has spawned an actor on another node. `reply` says where the actor runs, or is the error. */
export interface SpawnEvent {
  readonly type: 'spawned';
  readonly node: MemberName;
  readonly ok: boolean;
  readonly reply: string;
}

/** What the caller of the order has got: its result, or an error. */
export interface ResultEvent {
  readonly type: 'result';
  readonly node: MemberName;
  readonly ok: boolean;
  readonly reply: string;
}

/** The provider has got a request from `node`. */
export interface ProviderEvent {
  readonly type: 'request';
  readonly node: MemberName;
  readonly action: 'charge' | 'ship';
  readonly outcome: 'done' | 'repeated';
}

/** `state.ts` computes the state of the cluster from these events. */
export type ClusterEvent =
  | MemberEvent
  | { readonly type: 'starting'; readonly node: MemberName; readonly osPid: number }
  | ProviderEvent
  | { readonly type: 'killed'; readonly node: MemberName }
  | { readonly type: 'ended'; readonly node: MemberName; readonly how: string }
  | { readonly type: 'output'; readonly node: MemberName; readonly text: string }
  | { readonly type: 'note'; readonly text: string }
  | StepEvent;

export interface StepEvent {
  readonly type: 'step';
  readonly index: number;
  readonly outcome: 'running' | 'done' | 'failed';
  /** What the step waits for, has observed, or has failed with. */
  readonly text: string;
}

export const MEMBER_NAMES = ['ada', 'ben', 'cyd'] as const;
export type MemberName = (typeof MEMBER_NAMES)[number];

/** This member places the order. It hosts no orders, so it is never the one that is killed. */
export const CALLER: MemberName = 'ada';
export const HOSTS = MEMBER_NAMES.filter((name) => name !== CALLER);

export const HOST = '127.0.0.1';
/** libcluster's multicast group. */
export const GROUP = '233.252.1.32';

export function nodeName(member: MemberName): string {
  return `${member}@${HOST}`;
}

export function memberOf(node: string): MemberName | undefined {
  return MEMBER_NAMES.find((name) => nodeName(name) === node);
}

export function isMemberName(text: string): text is MemberName {
  return (MEMBER_NAMES as readonly string[]).includes(text);
}
