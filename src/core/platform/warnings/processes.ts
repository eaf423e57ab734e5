/** The warning codes about actors, supervisors, pools, names, and the calls of Erlang and Elixir. */
import type { WarningRule } from './rule.ts';

export const PROCESS_WARNINGS = {
  /**
   * Code of an actor has thrown an error that does not end the actor, and no caller receives the error. For
   * example, the message was a cast, or the call was already answered or aborted. Fix the cause that the line
   * shows, or catch the error in the method. If `aroundCall` has refused a cast to a worker pool, change that
   * function or the context of the sender.
   */
  ACTOR_ERROR_UNDELIVERED: ['warn', 'process', 'always'],
  /**
   * Calls reach an actor or a key faster than it answers them. It refuses the calls that it could not answer
   * before their timeout, and these calls have not run. Make its methods faster, or divide its work among
   * more keys or actors.
   */
  ACTOR_OVERLOADED: ['warn', 'process', 'minute'],
  /**
   * A function outside of the actor's definition has read `self.callSignal` after an `await`, when Beamish no
   * longer knew its call. The function got `self.signal` instead, which does not abort when the caller gives
   * up. Read `self.callSignal` in the method, and pass the signal to the function.
   */
  CALL_SIGNAL_UNKNOWN: ['warn', 'process', 'always'],
  /**
   * An actor has dropped a cast, usually because it has no method of that name. A cast has no answer, so its
   * sender gets no error. Check the name, and that both sides run the same version of your program. The cast
   * may also name no method at all, or have too many arguments.
   */
  CAST_DROPPED: ['warn', 'process', 'hour'],
  /**
   * A supervisor's child has failed again, so the supervisor pauses before the next restart. The pause grows
   * while the child keeps failing. Fix the cause that the line gives.
   */
  CHILD_RESTART_DELAYED: ['warn', 'process', 'always'],
  /**
   * A supervisor's child has a global name, and the cluster has not decided in time who gets that name. The
   * supervisor goes on without the child, and starts it later if it gets the name. Check whether a node is
   * frozen or unreachable.
   */
  CHILD_START_DELAYED: ['warn', 'process', 'always'],
  /**
   * A stopping node has waited for running work as long as it may, and stops although some work is not done.
   * The line names what was still busy: `stream` is an open stream, and `hold` is a function of
   * `global.trans()`. Give `stop()` a longer `drain` time, or make that work shorter.
   */
  DRAIN_TIMEOUT: ['warn', 'process', 'always'],
  /**
   * The Elixir package has dropped a request for which no caller waits, and writes this line to Elixir's
   * `Logger`. For a pool, more requests were waiting than `:max_waiting` allows, or no Node.js process can
   * start: enlarge the pool, or fix its start. For `Beamish.Entity`, no connected node hosts the entity, or
   * the address has a key too many or too few: check the address, and the connection to a host.
   */
  ELIXIR_CAST_DROPPED: ['error', 'process', 'always'],
  /**
   * A Node.js process in a pool of the Elixir package has ended unexpectedly, or could not start. The line
   * gives the reason, and what JavaScript has printed before it often has the cause. The Elixir package
   * writes this line to Elixir's `Logger`.
   */
  ELIXIR_WORKER_FAILED: ['error', 'process', 'always'],
  /**
   * A process on an Erlang or Elixir node has crashed, or has logged at the level `error` or above. Its node
   * has forwarded the event, because the group leader of that process runs on this node, for example because
   * this node has spawned it. Look for the cause on the node that the line names.
   */
  ERLANG_ERROR: ['error', 'otp', 'always'],
  /**
   * A process on an Erlang or Elixir node has logged a warning. Its node has forwarded the warning, because
   * the group leader of that process runs on this node, for example because this node has spawned it. Look
   * for the cause on the node that the line names.
   */
  ERLANG_WARNING: ['warn', 'otp', 'always'],
  /**
   * Code has blocked the event loop for longer than the option `watchdog` allows, so nothing else runs on
   * this node. New global names and locks of the whole cluster wait, and after 11 seconds the node can lose
   * its own names. Split the work with `await setImmediate()` of `node:timers/promises`, or move it to a
   * worker thread. Another thread writes this line directly to stderr, so your logger does not get it.
   */
  EVENT_LOOP_BLOCKED: ['warn', 'process', 'always'],
  /**
   * `global` on another node has asked for a disconnect, because a connection in a cluster with Erlang nodes
   * was lost or could not be opened. Check that all nodes can connect to each other, and that no name has a
   * loopback address if the cluster spans machines. A node that only makes calls can start with `hidden:
   * true`.
   */
  GLOBAL_DISCONNECT_REQUESTED: ['warn', 'registry', 'minute'],
  /**
   * A starting node has waited in vain to learn the global names of the cluster, and goes on without them. It
   * may take global names and locks that other nodes hold. The line says what the node has waited for: check
   * that the other nodes run and can be reached.
   */
  GLOBAL_JOIN_TIMEOUT: ['warn', 'registry', 'always'],
  /**
   * Two nodes have registered the same global name while they were not connected, for example during a
   * network partition. Now they have connected, and one of the two processes is killed. To decide such a
   * conflict in another way, give `register()` the option `resolve`. If the node that should run that
   * function does not respond, the other process gets the name.
   */
  GLOBAL_NAME_CONFLICT: ['warn', 'registry', 'always'],
  /**
   * Another node has held up the global names of the cluster for too long, so this node disconnects it. The
   * line says what the other node has failed to do. Check whether that node is suspended or overloaded.
   */
  GLOBAL_PEER_UNRESPONSIVE: ['warn', 'registry', 'always'],
  /**
   * Two processes had the same global name, and your function `resolve` has thrown or has not answered in
   * time. So it has not chosen which process keeps the name. Fix the function, and let it return one of the
   * two pids without waiting for long.
   */
  GLOBAL_RESOLVER_FAILED: ['error', 'registry', 'always'],
  /**
   * PostgreSQL has failed to take or renew a lock. The node tries again, and loses a held lock after two
   * thirds of `netTickTime`. Check the database.
   */
  LOCK_DATABASE_FAILED: ['warn', 'registry', 'minute'],
  /**
   * Another process may get a lock of `setLock()` that this node has held. The lock is set again if it is
   * free, and `delLock()` rejects unless the lock was held throughout. Check the cause that the line names.
   * The signal of `trans()` tells a holder sooner.
   */
  LOCK_LOST: ['warn', 'registry', 'minute'],
  /**
   * A process handles messages more slowly than they arrive, so its mailbox takes more and more memory. Let
   * the sender that the line names wait for answers, with a call instead of a cast. Or limit the mailbox with
   * the option `mailbox`. A pool lacks that option, so give it work with `pool.map()`. The line repeats only
   * if the mailbox has grown further, and at most once a minute for each process.
   */
  MAILBOX_GROWING: ['warn', 'process', 'always'],
  /**
   * A process or the node has dropped a message, an answer or a trace event that it could not handle or pass
   * on. The line says what was dropped, and why. Usually the sender has sent something of the wrong shape, so
   * check what it sends, and that both sides run compatible versions.
   */
  MESSAGE_DROPPED: ['warn', 'process', 'minute'],
  /**
   * A subscriber of a topic does not get some values, and its `missed` counts them. The line says why.
   * Usually its loop is too slow, or nobody reads it. For events that must not be lost, use a feed.
   */
  TOPIC_VALUES_DROPPED: ['warn', 'process', 'minute'],
  /**
   * A worker of a pool has ended with an error, and the actors and calls that ran in it have ended with it.
   * Common causes are an uncaught exception and a full heap. Fix the error that the line shows.
   */
  POOL_WORKER_LOST: ['error', 'process', 'always'],
  /**
   * An actor, a key of an entity or another process has ended because of an error. The line shows the error:
   * fix its cause. To refuse a call without a crash, throw a `ReplyError`.
   */
  PROCESS_CRASHED: ['error', 'process', 'always'],
  /**
   * Another node has asked this node to run a function without waiting for the result, as with `:erpc.cast`,
   * and that has failed. The sender gets no error. Check that this node offers the module and the function,
   * and check the arguments.
   */
  RPC_CAST_FAILED: ['warn', 'otp', 'minute'],
  /**
   * A stopping node has killed processes that did not end in time, so their cleanup may be incomplete. If a
   * process needs more time, start it under a supervisor and set its `shutdown` time.
   */
  SHUTDOWN_TIMEOUT: ['warn', 'process', 'always'],
  /**
   * A deploy has added an `invoke` to a state that a key was already in. XState starts an `invoke` only when
   * its state is entered. If such keys need it, send them an event that enters the state again.
   */
  STATECHART_INVOKE_NOT_RUNNING: ['warn', 'process', 'minute'],
  /**
   * A function that you gave to `filter()` or `map()` of a stream has thrown. A browser misses that item, and
   * for any other reader the stream ends with an error. Fix the error that the line shows.
   */
  STREAM_CALLBACK_FAILED: ['warn', 'process', 'minute'],
  /**
   * A supervisor has stopped, because its children failed more often than it allows, or because a child could
   * not start. Fix the failure of the child that the line names. Nothing starts a top-level supervisor again,
   * so give it the option `onGiveUp`, for example to exit the app.
   */
  SUPERVISOR_GAVE_UP: ['error', 'process', 'always'],
  /**
   * The node's own processes have ended too often within a minute, so the node stops. Look for code or a tool
   * that kills processes that it has not started. If earlier lines show a crash inside Beamish, report it as
   * a bug.
   */
  SYSTEM_PROCESSES_GAVE_UP: ['error', 'otp', 'always'],
  /**
   * The supervisor of the node's own processes has ended, and the node starts them again. Look for code or a
   * tool that kills processes that it has not started. If earlier lines show a crash inside Beamish, report
   * it as a bug.
   */
  SYSTEM_PROCESSES_RESTARTED: ['warn', 'otp', 'always'],
  /**
   * A promise that a process had created was rejected after the process had ended, and nothing handled the
   * rejection. The node goes on. Await or catch that promise, or pass `self.signal` to the work so that it
   * ends with the process.
   */
  UNHANDLED_REJECTION_AFTER_EXIT: ['warn', 'process', 'always'],
} as const satisfies Readonly<Record<string, WarningRule>>;
