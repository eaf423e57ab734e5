/**
 * Sorts the members of `self` and of a node by use. What an app needs stays with its class, in the order of
 * `groups`. Erlang's process functions get a page of their own. There is no default: each member is listed.
 */
export interface Family {
  /** What users call an object of these classes. */
  readonly name: string;
  /** Each class extends the next one. */
  readonly classes: readonly string[];
  /** The names of the members, separated by spaces, by the title of their group. */
  readonly groups: Readonly<Record<string, string>>;
  readonly erlang: Readonly<Record<string, string>>;
}

export const FAMILIES: readonly Family[] = [
  {
    name: 'self',
    classes: ['StateSelf', 'EntitySelf', 'ActorSelf', 'Self'],
    groups: {
      State: 'state key table commit save remove',
      'Tasks and alarms': 'task outbox alarm onAlarm',
      'Live data': 'feed latest presence publish subscribe watch',
      Calls: 'client call cast context callSignal deferReply',
      Queries: 'entityKeys entityStates',
      Lifecycle: 'onStop signal',
      Cluster: 'node global groups',
      'Without the option `state`': 'onSave',
    },
    erlang: {
      Messages: 'pid send sendAfter request receive onMessage drained [Symbol.asyncIterator]',
      Spawning: 'spawn spawnOn spawnMonitor spawnMonitorOn',
      'Links and exits': 'link unlink exit trapExit onExit',
      Monitors: 'monitor demonitor onDown monitorNodes',
      'Local names': 'register unregister whereis',
      'Group leaders': 'io groupLeader setGroupLeader',
      Debugging: 'onGetState onReplaceState',
    },
  },
  {
    name: 'node',
    classes: ['Node'],
    groups: {
      Calls: 'client call cast',
      Queries: 'entityKeys entityStates tasks locate',
      'Live data': 'publish subscribe watch',
      Lifecycle: 'joined stop [Symbol.asyncDispose]',
      'Actors and pools': 'spawn pool',
      Cluster: 'name port nodes on connect disconnect setCookie global groups',
      Monitoring: 'adminUrl inspect debug',
    },
    erlang: {
      Messages: 'send request drained',
      Processes: 'spawnOn exit isAlive',
      'Remote functions': 'rpc multicall',
      'Local names': 'register unregister whereis registered',
      Distribution: 'ping names epmdPort creation',
    },
  },
];

export const namesOf = (groups: Family['groups']): string[] =>
  Object.values(groups).flatMap((names) => names.split(' '));

/** Throws unless the groups of a family list each of its members once, and nothing else. */
export function checkMembers(family: Family, members: readonly string[]): void {
  const listed = [...namesOf(family.groups), ...namesOf(family.erlang)];
  const problems = [
    ...members.filter((name) => !listed.includes(name)).map((name) => `${name} is in no group`),
    ...listed.filter((name) => !members.includes(name)).map((name) => `${name} does not exist`),
    ...listed.filter((name, index) => listed.indexOf(name) < index).map((name) => `${name} is listed twice`),
  ].map((problem) => `${family.name}.${problem}`);
  if (problems.length > 0) throw new Error(`${problems.join(', ')}. Update .docs/reference/members.ts`);
}
