/** The warning codes about hosts of entities, their storage, placement and operations. */
import type { WarningRule } from '../../core/platform/warnings/rule.ts';

export const ENTITY_WARNINGS = {
  // ---- Definitions and handlers ----

  /**
   * An entity has the option `upgrade`, but its `version` is 1, which is the default. Beamish calls `upgrade`
   * only for states of an earlier version, and there are none. Give the entity `version: 2`, or remove
   * `upgrade`.
   */
  UPGRADE_NEVER_RUNS: ['warn', 'process', 'always'],
  /**
   * A field of the option `state` has gone while one of its type has come, so stored keys would read the
   * default of the new field. The storage has told this only after the start, so the node stops. Migrate the
   * field with `version` and `upgrade`, or keep the old field for one deploy.
   */
  STATE_FIELD_RENAMED: ['error', 'process', 'always'],
  /**
   * An entity uses `self.sendAfter()`, whose timer exists only in the key's current process. The message is
   * lost if the key moves to another node or stops first. Use `self.alarm()` for work that must happen. Each
   * node writes this line once for an entity.
   */
  SEND_AFTER_NOT_DURABLE: ['warn', 'process', 'always'],
  /**
   * The process of a key has ended while it had alarms, and no other process has taken its state. The entity
   * has no storage, so these alarms never fire. Give the entity a storage backend.
   */
  ALARMS_LOST: ['warn', 'process', 'hour'],
  /**
   * A handler still runs 5 seconds after its call has timed out, or after 35 seconds if it has no deadline. A
   * key runs one handler at a time, so its other calls, its alarms and its tasks wait. Give the wait that the
   * line names a timeout. Move work that has to take long into a task, or behind `self.deferReply()`. After a
   * reload of its code, a key waits only 5 seconds for a handler without a caller.
   */
  HANDLER_BLOCKS_KEY: ['warn', 'process', 'minute'],
  /**
   * Your code has thrown while the process of a key stopped, usually in `onStop`. The key stops anyway, and
   * the rest of that function has not run. Fix the error that the line shows.
   */
  KEY_STOP_FAILED: ['error', 'process', 'always'],

  // ---- Overload ----

  /**
   * Calls have arrived for more keys than the node and its storage can start before these calls time out. The
   * node refuses such calls without running them. Spread the calls over time, or give them a longer timeout.
   * If the load is normal, check the latency of the storage.
   */
  KEY_STARTS_OVERLOADED: ['warn', 'process', 'minute'],
  /**
   * The JavaScript heap is nearly full, so the node refuses calls that would start another key. Keys that
   * already run still get their calls. Raise `node --max-old-space-size`, or add nodes. Only idle keys with
   * state and a finite `idleTimeout` stop to make room, so check that option too.
   */
  HEAP_NEARLY_FULL: ['warn', 'process', 'minute'],

  // ---- Placement and network partitions ----

  /**
   * Two nodes use the same name, one for an entity with keys and the other for a singleton. They cannot agree
   * on where it runs. Deploy the same definition on both nodes, or rename one of the two.
   */
  ENTITY_KIND_MISMATCH: ['error', 'process', 'hour'],
  /**
   * An entity has `onPartition: 'stop'`, and this node is not connected to a majority of its `members` hosts.
   * So the node runs none of its keys. Start the missing nodes or repair the network, and check that
   * `members` is the real number of hosts. A host that has restarted may count only after 11 seconds.
   */
  QUORUM_MISSING: ['warn', 'process', 'hour'],
  /**
   * The state of the listed keys cannot be serialized for another node, and no storage has saved it. These
   * keys stay on this node during a rebalance, and their state is at risk when the node stops. Let `onSave()`
   * return plain data.
   */
  STATE_CANNOT_MOVE: ['warn', 'process', 'always'],
  /**
   * A key has moved to another node, but its state could not be serialized. The key starts there from what
   * its storage has, or else as a new key. Keep only plain data in the state, or let `onSave()` return plain
   * data.
   */
  STATE_LOST_NOT_SERIALIZABLE: ['error', 'process', 'always'],
  /**
   * Keys without a storage have not reached another node, and start again without their state. The connection
   * broke while they moved, or the drain time was over. Give the entity a storage backend, or give `stop()` a
   * longer drain time.
   */
  STATE_LOST_IN_MOVE: ['warn', 'process', 'always'],
  /**
   * A key without a storage ran on both sides of a network partition. The nodes are connected again, and only
   * one of its two states is kept. Give the entity the option `merge` to combine both states. With
   * `onPartition: 'stop'`, only the side with a quorum runs keys.
   */
  STATE_DROPPED_AFTER_PARTITION: ['warn', 'process', 'minute'],
  /**
   * A key had two states, usually after a network partition, and the entity's option `merge` has thrown or
   * has returned no valid state. Or `upgrade` has thrown for one state, or that state has a later `version`.
   * The key goes on with one of the two states, and the other is lost. Fix the function, and check the data
   * of the key.
   */
  MERGE_FAILED: ['error', 'process', 'always'],

  // ---- Shutdown ----

  /**
   * A node that stops has waited for other nodes until its drain time was over, and now stops without their
   * answer. These nodes may still send it calls, which then fail. Check whether the nodes in the line are
   * frozen or unreachable. If they are only slow, or still had calls open, give `stop()` a longer drain time.
   */
  DRAIN_PEER_UNRESPONSIVE: ['warn', 'process', 'always'],
  /**
   * The node has stopped while casts and messages still waited for their keys, for example for a key to get
   * an owner. They are lost, and their senders get no error. Give `stop()` a longer drain time. Use a call or
   * the outbox for messages that must arrive.
   */
  MESSAGES_LOST_AT_SHUTDOWN: ['warn', 'process', 'always'],

  // ---- Leases in a database ----

  /**
   * A node may run keys that are stored in PostgreSQL only while it holds a lease from the database, and a
   * renewal has failed. The keys pause when the lease ends, and resume after the next successful renewal
   * unless other nodes have taken them over. Check the database and the network path to it. The line has the
   * error.
   */
  LEASE_RENEWAL_FAILED: ['warn', 'process', 'minute'],
  /**
   * The database took so long to renew this node's lease that the previous lease ended first. The node's keys
   * pause while it has no lease. Check the load of the database and the network latency. A longer `lease` in
   * the options of `postgres()` tolerates more delay, but makes a failover slower.
   */
  LEASE_RENEWAL_SLOW: ['warn', 'process', 'minute'],
  /**
   * The node could not renew its lease from the database in time, because its event loop did not run. Its
   * keys pause until the next renewal, and other nodes may take them over. Look for long synchronous work,
   * and move it to a worker pool. Long garbage collections, a lack of CPU and a paused OS process have the
   * same effect. So do many steps, alarms or methods that resume together after I/O or a timer, because only
   * their beginnings get time slices. Limit such steps with `perNode`.
   */
  LEASE_EVENT_LOOP_BLOCKED: ['warn', 'process', 'minute'],
  /**
   * The database has refused to renew this node's lease, so the processes of its keys end without saving.
   * Usually other nodes have taken over the keys, after this node was blocked or could not reach the
   * database. Fix the cause that the line names. The database may also have lost writes in a failover or a
   * restore, or somebody has deleted the node's row.
   */
  LEASE_LOST: ['warn', 'process', 'always'],
  /**
   * Two running nodes on one database have the same name. They cannot connect to each other, so calls to the
   * keys of the other node fail. Give each node its own name.
   */
  DATABASE_DUPLICATE_NODE_NAME: ['error', 'process', 'hour'],
  /**
   * A running node with another cookie uses the same database and schema, so they belong to another cluster.
   * This node gets no keys until no such node has run for 60 seconds, and does not list itself there for
   * discovery. Correct the URL, the option `schema` or the cookie.
   */
  DATABASE_OF_OTHER_CLUSTER: ['warn', 'process', 'minute'],
  /**
   * This node reaches the database, but too few of the other nodes that keep the same entities there, so it
   * gets no keys. Check the network, the cookie and the option `discovery`, and whether nodes are too busy to
   * exchange heartbeats. Such nodes also log `LEASE_EVENT_LOOP_BLOCKED`. After a restore, a copy or a
   * restart, the database may also list nodes that no longer run. The line then says so, and that wait ends
   * by itself.
   */
  HOST_ISOLATED: ['warn', 'process', 'minute'],

  // ---- Storage ----

  /**
   * A storage fails, or has not answered for 10 seconds. If the node cannot load or save, it reports that it
   * is not ready, and gives the keys of a database to nodes that can run them. If it cannot search for due
   * alarms or read the sends of `beamish.send()`, these are late, but not lost. Fix the error in the line,
   * for example a missing permission. The node then recovers without a restart.
   */
  STORAGE_UNUSABLE: ['warn', 'process', 'minute'],
  /**
   * Two nodes keep one entity in different storages, such as a database and its copy. They do not count each
   * other as hosts, and a starting node that reaches no host of its own storage stops. A call to a refused
   * host times out with `has refused the host`. Give all nodes the same storage, or give each cluster its own
   * cookie. A relative path is a common cause, because it depends on the working directory. If you have
   * restored a backup or replaced the storage, restart the nodes that only call its entities.
   *
   * With one cookie, nodes on a copy of a database or folder can find production through `connect()`, an
   * address in a stored state, or a `discovery` that reads more than the copied database. They then share its
   * global names, or stop at their start. A lone production node that restarts beside them stops too, until
   * you stop them.
   *
   * A node can stop after `startNode()` has resolved. Its calls and `joined()`, also later ones, then reject
   * with an `ExitError` that has this message and the reason `storage_mismatch`. With `stopOnSignals`, its OS
   * process exits with the code 1. Otherwise the program goes on without its node.
   *
   * A node that only calls entities cannot tell a moved storage from a copy that was made after the last
   * host's stop. A plain `gen_server:call` is not checked at all.
   */
  STORAGE_MISMATCH: ['error', 'process', 'hour'],
  /**
   * The node could not delete expired idempotency keys, or the rows of keys without a value, and tries again
   * each minute. Or SQLite lacks the disk space to erase overwritten values. Or `close()` of a storage has
   * failed while the node stopped, which may leave files or connections open. If the line repeats, fix the
   * error of the storage that it shows.
   */
  STORAGE_CLEANUP_FAILED: ['warn', 'process', 'hour'],
  /**
   * A key could not start, because the database failed to load its state. A later call tries again. Fix the
   * error of the database that the line shows, which usually affects many keys.
   */
  KEY_LOAD_FAILED: ['warn', 'process', 'minute'],

  // ---- Several nodes on one disk ----

  /**
   * Another OS process runs the same entity on the same storage on disk, and this node cannot connect to it.
   * So that no key runs twice, this node gets no keys until that process ends. Its `/ready` still answers
   * 200, so that a rolling deploy can go on. If this process is to replace the other one, stop the other one.
   * Otherwise end this process, or it takes the keys at the server's next restart, and the new server has to
   * wait.
   *
   * To let the two join, fix the obstacle that the line names. They may differ in their cookie or their
   * option `tls`. A script under `sudo` has another cookie, and can also create files that the server may not
   * change. Two processes that share one folder do not join if they keep another entity in different
   * storages, as in a restore drill, so give each its own folder.
   *
   * A starting node also gets no keys of a storage that fails, because it cannot prove that the other hosts
   * use the same one. If both nodes are in one OS process, calls fail. Usually a dev server has then
   * evaluated `startNode()` twice, which `appNode()` prevents. If you want two nodes, connect them, or give
   * each its own storage.
   */
  STORAGE_JOIN_FAILED: ['warn', 'node', 'minute'],
  /**
   * OS processes that share a storage on disk find each other through a list in a folder beside the data, and
   * this node cannot read or write that list. The processes need the list to run each key only once. A node
   * that may not write the list gets no keys, but its `/ready` still answers 200. Check that the program may
   * read and write the folder, and that the disk has room.
   */
  HOST_LIST_UNUSABLE: ['warn', 'node', 'hour'],
  /**
   * An earlier node in the same OS process runs the same entity on the same storage. That node answers the
   * calls, so edits of your code have no effect. Usually a dev server or a bundler has evaluated
   * `startNode()` twice, which `appNode()` prevents. If you want two nodes that share the keys, call
   * `connect()`.
   */
  CALLS_ANSWERED_BY_EARLIER_NODE: ['warn', 'node', 'always'],

  // ---- SQLite ----

  /**
   * Another OS process writes the same SQLite database, and this runtime's SQLite has a bug that can lose
   * commits in that case. Use a runtime with SQLite 3.51.3 or later, such as an official build of Node.js.
   * Until then, let only one process use the file.
   */
  SQLITE_VERSION_UNSAFE: ['warn', 'process', 'always'],
  /**
   * Code in this OS process has opened and closed the files of the SQLite database, as `fs.cp()` does, and
   * the operating system has then released SQLite's locks. The node takes the locks again, but each such
   * access can damage the database. Do not read or copy these files inside the app. Make backups with
   * `beamish states backup`.
   */
  SQLITE_LOCKS_LOST: ['error', 'process', 'always'],
  /**
   * The file `-wal` or `-shm` of an open SQLite database was deleted. The node saves its commits and opens
   * the database again. That takes up to a second, and a crash or a new OS process can lose those commits
   * meanwhile. Never delete these files. Never copy the database inside the app either, because other
   * programs may then delete them: use `beamish states backup`.
   */
  SQLITE_WAL_DELETED: ['error', 'process', 'always'],

  // ---- PostgreSQL ----

  /**
   * PostgreSQL refuses the login of new connections, so loads and saves work only as long as older
   * connections stay open. Usually the password has changed, so give the node the current one. The role may
   * also have lost its right to log in, or `pg_hba.conf` may refuse the node.
   */
  POSTGRES_LOGIN_FAILED: ['warn', 'process', 'always'],
  /**
   * `postgres()` builds some indexes of an existing schema in the background, and has given up on one after
   * four attempts. The queries that need the index still work, but are slow. Let the owner of the table run
   * the statements in the line, one at a time and outside a transaction.
   */
  POSTGRES_INDEX_MISSING: ['warn', 'process', 'always'],

  // ---- Searches and indexes ----

  /**
   * A search for tasks, a list on the dashboard or the build of an index has left out a key whose state it
   * cannot read. Queries that may need that key fail. Its value is damaged or has a newer `version`, or the
   * option `upgrade` has thrown. Fix the error that the line shows, or restore or remove the key.
   */
  SEARCH_SKIPPED_KEY: ['warn', 'process', 'minute'],
  /**
   * An ordered query reads all keys of an entity, which is slow, because 1,000 or more keys are missing from
   * the index. Let this node write to the storage, so that it can index them. During a rolling deploy, nodes
   * with older code keep writing such keys, so finish the deploy.
   */
  QUERY_FULL_SCAN: ['warn', 'process', 'hour'],
  /**
   * The node could not add keys that were saved earlier to the index of an entity. It tries again in a
   * minute, and queries that need the index may wait or be slow until it succeeds. If the line repeats, fix
   * the error that it shows.
   */
  INDEX_BACKFILL_FAILED: ['warn', 'process', 'hour'],
} as const satisfies Readonly<Record<string, WarningRule>>;
