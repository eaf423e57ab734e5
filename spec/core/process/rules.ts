/**
 * Erlang's rules for processes, links, monitors and exits. They are from Erlang's reference manual (Processes; Links, Monitors and
 * Signals) and from the documentation of exit/1,2, link/1, monitor/2, demonitor/2 and process_flag/2. `signals.spec.ts` checks them
 * with Beamish nodes, and `spec/interop/signals.spec.ts` also with Erlang nodes.
 *
 * The processes `a` and `c` run on the node `here`, `b` on the node `there`. A step is `process op; op; ...`. The next
 * step begins when all messages and signals of the step have arrived. The operations are:
 *
 * - `link x`, `unlink x`, `monitor x`, `monitor name@there`, `demonitor n`, and `flush n` (a demonitor that also removes the
 *   message of the monitor from the mailbox). `n` counts the monitors of the process from 1.
 * - `trap`: from now on, exit signals arrive as messages. `untrap`: they end the process again
 * - `exit R`: ends the process itself with the reason R. `return`: its function returns. `signal x R`: exit/2, which sends an exit
 *   signal to x
 * - `send x term`, `send name@there term`, `register name`, `unregister name`
 * - `spawn_link R`, `spawn_monitor R`: start a process that exits with R at once
 * - `await n`: waits until the mailbox has n messages, and leaves them there
 *
 * Two steps have no process: `disconnect` breaks the connection between the nodes. `x heard n` waits until x has n
 * messages.
 *
 * The outcome has a line `x ended R` for each process that has ended, and for each message of a live process a line
 * `x hears ...`: `exit x R`, `down n x R`, or the message. Neighbouring lines with `hears*` may come in any order.
 */
export interface Rule {
  readonly title: string;
  readonly steps: readonly string[];
  readonly outcome: readonly string[];
  /** The outcome when all processes run on one Erlang node, if Erlang does not follow its own rule there. */
  readonly withinBeam?: readonly string[];
  /** Whether the rule needs two nodes. */
  readonly apart?: true;
}

function rule(
  title: string,
  steps: readonly string[],
  outcome: readonly string[],
  options: Pick<Rule, 'apart' | 'withinBeam'> = {},
): Rule {
  return { title, steps, outcome, ...options };
}

const apart = { apart: true } as const;

export const rules: readonly Rule[] = [
  // ---- Links
  rule(
    'the exit of a process ends a linked process with the same reason',
    ['a link b', 'b exit {bad,1}'],
    ['b ended {bad,1}', 'a ended {bad,1}'],
  ),
  rule('a link works both ways', ['a link b', 'a exit shutdown'], ['a ended shutdown', 'b ended shutdown']),
  rule(
    'a second link between two processes changes nothing, and one unlink removes the link',
    ['a link b', 'a link b', 'a unlink b', 'b exit boom'],
    ['b ended boom'],
  ),
  rule(
    'links from both sides count as one link, which one unlink removes',
    ['a link b', 'b link a', 'a unlink b', 'b exit boom'],
    ['b ended boom'],
  ),
  rule(
    'links from both sides cause one exit signal',
    ['a trap; link b', 'b link a', 'b exit boom'],
    ['b ended boom', 'a hears exit b boom'],
  ),
  rule('either process can remove the link', ['a link b', 'b unlink a', 'b exit boom'], ['b ended boom']),
  rule(
    'an unlink removes the link on both sides',
    ['a link b', 'a unlink b', 'a exit boom'],
    ['a ended boom'],
  ),
  rule(
    'a link that was removed can be made again',
    ['a link b; unlink b; link b', 'b exit boom'],
    ['b ended boom', 'a ended boom'],
  ),
  rule(
    'the other process can make the link again',
    ['a link b', 'a unlink b', 'b link a', 'a exit boom'],
    ['a ended boom', 'b ended boom'],
  ),
  rule('an unlink without a link does nothing', ['a unlink b', 'a send b hello'], ['b hears hello']),
  rule(
    'a link of a process to itself does nothing',
    ['a link a', 'a trap; link a', 'b exit normal'],
    ['b ended normal'],
  ),
  rule(
    'a link that is removed at once has no effect',
    ['a link b; unlink b', 'b exit boom'],
    ['b ended boom'],
  ),
  rule('a normal exit does not end a linked process', ['a link b', 'b exit normal'], ['b ended normal']),
  rule(
    'a process ends with the reason normal when its function returns',
    ['a link b; monitor b', 'b return'],
    ['b ended normal', 'a hears down 1 b normal'],
  ),
  rule(
    'an exit ends a chain of linked processes',
    ['a link b', 'b link c', 'c exit boom'],
    ['a ended boom', 'b ended boom', 'c ended boom'],
  ),
  rule(
    'a process that traps exits does not pass an exit on to the other processes that are linked to it',
    ['a link b', 'b trap; link c', 'c exit boom'],
    ['c ended boom', 'b hears exit c boom'],
  ),
  rule(
    'in a ring of links, each process gets one exit signal from each neighbour',
    ['a link b', 'b link c', 'c link a', 'c trap', 'b exit boom'],
    ['b ended boom', 'a ended boom', 'c hears* exit b boom', 'c hears* exit a boom'],
  ),
  rule(
    'a link to a process that has ended ends the caller with noproc',
    ['b exit normal', 'a link b'],
    ['b ended normal', 'a ended noproc'],
    // Within an Erlang node, link/1 throws an error, so the reason contains the stack.
    { withinBeam: ['b ended normal', 'a ended {noproc,Stack}'] },
  ),
  rule(
    'a link to a process that has ended causes a message if the caller traps exits',
    ['b exit boom', 'a trap; link b'],
    ['b ended boom', 'a hears exit b noproc'],
  ),
  rule(
    'a process that traps exits gets the reason of a linked process',
    ['b trap', 'a link b', 'a exit {why,7}'],
    ['a ended {why,7}', 'b hears exit a {why,7}'],
  ),
  rule(
    'an unlink after a trapped exit does nothing',
    ['a trap; link b', 'b exit boom', 'a unlink b', 'a send c done'],
    ['b ended boom', 'a hears exit b boom', 'c hears done'],
  ),

  // ---- Trapping exits
  rule(
    'a process that traps exits also gets a message for a normal exit',
    ['a trap; link b', 'b exit normal'],
    ['b ended normal', 'a hears exit b normal'],
  ),
  rule(
    'a process can stop trapping exits',
    ['a trap; untrap; link b', 'b exit boom'],
    ['b ended boom', 'a ended boom'],
  ),
  rule(
    'a process can start to trap exits after the link was made',
    ['a link b', 'a trap', 'b exit boom'],
    ['b ended boom', 'a hears exit b boom'],
  ),
  rule(
    'a process that traps exits still ends when it calls exit/1',
    ['a trap; link b', 'a exit boom'],
    ['a ended boom', 'b ended boom'],
  ),

  // ---- exit/2
  rule('exit/2 ends a process that does not trap exits', ['a signal b boom'], ['b ended boom']),
  rule(
    'exit/2 needs no link, and does not end its sender',
    ['a trap; signal b {bad,2}'],
    ['b ended {bad,2}'],
  ),
  rule('exit/2 with normal does nothing to another process', ['a signal b normal'], []),
  rule(
    'exit/2 causes a message if the receiver traps exits',
    ['b trap', 'a signal b boom'],
    ['b hears exit a boom'],
  ),
  rule(
    'exit/2 with normal also causes a message if the receiver traps exits',
    ['b trap', 'a signal b normal'],
    ['b hears exit a normal'],
  ),
  rule(
    'exit/2 with normal ends a process that calls it with its own pid',
    ['a signal a normal'],
    ['a ended normal'],
  ),
  rule(
    'exit/2 causes a message if a process that traps exits calls it with its own pid',
    ['a trap; signal a boom'],
    ['a hears exit a boom'],
  ),
  rule(
    'exit/2 with kill ends a process that calls it with its own pid, and the reason is killed',
    ['a trap; monitor b; signal a kill'],
    ['a ended killed'],
  ),
  rule(
    'exit/2 to a process that has ended does nothing',
    ['b exit normal', 'a trap; signal b boom', 'a send c on'],
    ['b ended normal', 'c hears on'],
  ),
  rule(
    'exit/2 to a linked process that traps exits does not remove the link',
    ['b trap', 'a link b', 'a signal b one', 'a exit two'],
    ['a ended two', 'b hears exit a one', 'b hears exit a two'],
  ),
  rule(
    'exit/2 to a linked process also ends the sender',
    ['a link b', 'a signal b boom'],
    ['b ended boom', 'a ended boom'],
  ),
  rule('exit/2 also works after an unlink', ['a link b', 'b unlink a', 'a signal b boom'], ['b ended boom']),

  // ---- kill
  rule(
    'kill cannot be trapped, and linked processes get the reason killed',
    ['b trap', 'c trap; link b', 'a signal b kill'],
    ['b ended killed', 'c hears exit b killed'],
  ),
  rule(
    'when a process is killed, linked processes end with the reason killed',
    ['a link b', 'c signal b kill'],
    ['b ended killed', 'a ended killed'],
  ),
  rule(
    'a process that traps exits does not end when a linked process is killed',
    ['a trap; link b', 'b link c', 'a signal c kill'],
    ['c ended killed', 'b ended killed', 'a hears exit b killed'],
  ),
  rule(
    'if a linked process calls exit/1 with kill, this exit can be trapped',
    ['a trap; link b', 'b exit kill'],
    ['b ended kill', 'a hears exit b kill'],
  ),
  rule(
    'if a linked process calls exit/1 with kill, the other process also ends with kill',
    ['a link b', 'b exit kill'],
    ['b ended kill', 'a ended kill'],
  ),
  rule(
    'killed is an ordinary reason for exit/2, which can be trapped',
    ['b trap', 'a signal b killed'],
    ['b hears exit a killed'],
  ),

  // ---- Monitors
  rule(
    'a monitor reports a normal exit, and does not end the process that has set it',
    ['a monitor b', 'b exit normal'],
    ['b ended normal', 'a hears down 1 b normal'],
  ),
  rule(
    'a monitor reports the exit reason',
    ['a monitor b', 'b exit {bad,3}'],
    ['b ended {bad,3}', 'a hears down 1 b {bad,3}'],
  ),
  rule(
    'a monitor reports killed for a killed process',
    ['a monitor b', 'c signal b kill'],
    ['b ended killed', 'a hears down 1 b killed'],
  ),
  rule(
    'a monitor reports kill if the monitored process calls exit/1 with kill',
    ['a monitor b', 'b exit kill'],
    ['b ended kill', 'a hears down 1 b kill'],
  ),
  rule(
    'two monitors on one process each send a message',
    ['a monitor b; monitor b', 'b exit boom'],
    ['b ended boom', 'a hears* down 1 b boom', 'a hears* down 2 b boom'],
  ),
  rule(
    'a monitor has no effect on the monitored process',
    ['a monitor b', 'a exit boom', 'b send c fine'],
    ['a ended boom', 'c hears fine'],
  ),
  rule(
    'two processes can monitor each other',
    ['a monitor b', 'b monitor a', 'b exit boom'],
    ['b ended boom', 'a hears down 1 b boom'],
  ),
  rule(
    'a monitor on a process that has ended reports noproc',
    ['b exit boom', 'a monitor b'],
    ['b ended boom', 'a hears down 1 b noproc'],
  ),
  rule(
    'every monitor on a process that has ended reports noproc',
    ['b exit boom', 'a monitor b; monitor b'],
    ['b ended boom', 'a hears down 1 b noproc', 'a hears down 2 b noproc'],
  ),
  rule(
    'a monitor of a process on itself does nothing',
    ['a monitor a', 'a send c on', 'a exit boom'],
    ['a ended boom', 'c hears on'],
  ),
  rule(
    'a monitor that was removed reports nothing',
    ['a monitor b; demonitor 1', 'b exit boom'],
    ['b ended boom'],
  ),
  rule(
    'a demonitor removes only one of two monitors',
    ['a monitor b; monitor b', 'a demonitor 1', 'b exit boom'],
    ['b ended boom', 'a hears down 2 b boom'],
  ),
  rule(
    'a second demonitor does nothing',
    ['a monitor b; demonitor 1; demonitor 1', 'b exit boom'],
    ['b ended boom'],
  ),
  rule(
    'a demonitor leaves a message that is already in the mailbox',
    ['a monitor b; signal b kill; await 1; demonitor 1'],
    ['b ended killed', 'a hears down 1 b killed'],
  ),
  rule(
    'a demonitor with flush removes a message that is already in the mailbox',
    ['a monitor b; signal b kill; await 1; flush 1', 'c send a next'],
    ['b ended killed', 'a hears next'],
  ),
  rule(
    'a demonitor with flush leaves the messages of other monitors',
    ['a monitor b; monitor b; signal b kill; await 2; flush 1'],
    ['b ended killed', 'a hears down 2 b killed'],
  ),
  rule(
    'a link and a monitor to one process each send a message',
    ['a trap; link b; monitor b', 'b exit boom'],
    ['b ended boom', 'a hears* exit b boom', 'a hears* down 1 b boom'],
  ),
  rule(
    'an unlink does not remove the monitor',
    ['a trap; link b; monitor b', 'a unlink b', 'b exit boom'],
    ['b ended boom', 'a hears down 1 b boom'],
  ),
  rule(
    'a demonitor does not remove the link',
    ['a trap; link b; monitor b', 'a demonitor 1', 'b exit boom'],
    ['b ended boom', 'a hears exit b boom'],
  ),

  // ---- Names
  rule(
    'a monitor by name reports the name',
    ['b register target', 'a monitor target@there', 'b exit boom'],
    ['b ended boom', 'a hears down 1 target@there boom'],
  ),
  rule(
    'a monitor by name stays when the name is unregistered',
    ['b register target', 'a monitor target@there', 'b unregister target', 'b exit boom'],
    ['b ended boom', 'a hears down 1 target@there boom'],
  ),
  rule(
    'a monitor by an unknown name reports noproc',
    ['a monitor nobody@there'],
    ['a hears down 1 nobody@there noproc'],
  ),
  rule(
    'the end of a process unregisters its name, and messages to the name are lost',
    ['b register target', 'b exit normal', 'a send target@there lost; monitor target@there'],
    ['b ended normal', 'a hears down 1 target@there noproc'],
  ),
  rule(
    'a message to a name reaches its process',
    ['b register target', 'a send target@there found'],
    ['b hears found'],
  ),
  rule(
    'a monitor by name reports the name, and a monitor by pid reports the pid',
    ['b register target', 'a monitor b; monitor target@there', 'b exit boom'],
    ['b ended boom', 'a hears* down 1 b boom', 'a hears* down 2 target@there boom'],
  ),

  // ---- Spawns with a link or monitor
  rule(
    'spawn_link reports the exit of a child that ends at once',
    ['a trap; spawn_link boom'],
    ['a hears exit child boom'],
  ),
  rule('spawn_link ends the parent if the child ends with an error', ['a spawn_link boom'], ['a ended boom']),
  rule(
    'spawn_monitor reports the exit of a child that ends at once',
    ['a spawn_monitor boom'],
    ['a hears down 1 child boom'],
  ),

  // ---- Order
  rule(
    'messages and signals of one sender arrive in the order of sending',
    ['b trap', 'a send b one; send b two; signal b between; send b three; signal b last; send b four'],
    [
      'b hears one',
      'b hears two',
      'b hears exit a between',
      'b hears three',
      'b hears exit a last',
      'b hears four',
    ],
  ),
  rule(
    'messages of a process arrive before its exit signal and its down message',
    ['b trap; link a; monitor a', 'a send b one; send b two; exit boom'],
    ['a ended boom', 'b hears one', 'b hears two', 'b hears* exit a boom', 'b hears* down 1 a boom'],
  ),
  rule(
    'messages to the name and to the pid of a process arrive in the order of sending',
    ['b register target', 'a send b one; send target@there two; send b three'],
    ['b hears one', 'b hears two', 'b hears three'],
  ),
  rule(
    'a link, a message and an exit signal arrive in the order of sending',
    ['b trap', 'a link b; send b one; exit boom'],
    ['a ended boom', 'b hears one', 'b hears exit a boom'],
  ),
  rule(
    'a message to a process that has ended is lost',
    ['b exit normal', 'a send b hello; unlink b', 'c send a on'],
    ['b ended normal', 'a hears on'],
  ),

  // ---- Lost connections
  rule(
    'a lost connection ends linked processes with noconnection',
    ['a trap; link b', 'disconnect'],
    ['a hears exit b noconnection', 'b ended noconnection'],
    apart,
  ),
  rule(
    'a lost connection sends an exit signal to both sides of a link',
    ['a trap; link b', 'b trap', 'disconnect'],
    ['a hears exit b noconnection', 'b hears exit a noconnection'],
    apart,
  ),
  rule(
    'a lost connection sends one message for each monitor',
    ['a monitor b; monitor b', 'disconnect', 'b exit boom'],
    ['b ended boom', 'a hears* down 1 b noconnection', 'a hears* down 2 b noconnection'],
    apart,
  ),
  rule(
    'a lost connection also ends monitors by name',
    ['b register target', 'a monitor target@there', 'disconnect'],
    ['a hears down 1 target@there noconnection'],
    apart,
  ),
  rule(
    'a lost connection does not affect links and monitors within a node',
    ['a link c; monitor c', 'disconnect', 'a send c on'],
    ['c hears on'],
    apart,
  ),
  rule(
    'a lost connection reports nothing for links and monitors that were removed',
    ['a trap; link b; monitor b', 'a unlink b; demonitor 1', 'disconnect'],
    [],
    apart,
  ),
  rule(
    'after a lost connection, a new link or monitor connects the nodes again',
    [
      'a trap; link b',
      'b trap',
      'disconnect',
      'a heard 1',
      'b heard 1',
      'a link b; monitor b',
      'b exit boom',
    ],
    ['b ended boom', 'a hears exit b noconnection', 'a hears* exit b boom', 'a hears* down 1 b boom'],
    apart,
  ),
];
