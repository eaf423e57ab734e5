/**
 * Two Beamish nodes and two Erlang nodes register names while the network fails between the two halves of the cluster. Each half has one
 * node of each kind. When the network has recovered, all nodes must have the same names. These environment variables change the test:
 *
 * - `BEAMISH_SPLITS`: how often the network fails. It recovers after random times, which depend on `BEAMISH_SEED`. Without
 *   `BEAMISH_SPLITS`, the network fails once, and recovers when all nodes have noticed the failure.
 * - `BEAMISH_SPLITS_CONTROL=1`: all four nodes are Erlang nodes. This shows how OTP behaves without Beamish.
 */
import { spawn } from 'node:child_process';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Beam, describeBeam, startBeam } from '../support/beam.ts';
import { within } from '../support/netns/ip.ts';
import { describeNetns, type Host, type Names, NetLab, type Trunk } from '../support/netns/lab.ts';

const AT_ANY_MOMENT = process.env.BEAMISH_SPLITS !== undefined;
const SPLITS = Number(process.env.BEAMISH_SPLITS ?? 1);
const IS_CONTROL = process.env.BEAMISH_SPLITS_CONTROL === '1';
const EPMD_PORT = 5_369;
const COOKIE = 'netns';
/** The `netTickTime` of all nodes. They notice a silent node within 1.25 times this time. */
const TICK_SECONDS = 2;
const GOSSIP = { port: 45_893 };

interface Member {
  names(): Promise<Names>;
  /** Registers the name for a new process. Resolves to false if the name was taken. */
  register(name: string): Promise<boolean>;
}

const WHOLE = { timeout: 30_000, interval: 100 };
/** Erlang code for `global:sync()` with a time limit. */
const SYNC = `element(2, {spawn_monitor(fun() -> exit(global:sync()) end),
  receive {'DOWN', _, process, _, Reason} -> Reason after ${WHOLE.timeout} -> never end})`;
/**
 * Erlang code that returns what OTP's name server has done since the last call (its trace). The result starts with the names that the
 * name server has entered for another Erlang node although no node had the lock on names.
 */
const TRACE = (others: string) => `Trace = gen_server:call(global_name_server, high_level_trace_get),
  {_, Late} = lists:foldr(fun
    ({_, _, {ins_lock, _}, _, _}, {Locks, Names}) -> {Locks + 1, Names};
    ({_, _, {rem_lock, _}, _, _}, {Locks, Names}) -> {Locks - 1, Names};
    ({_, _, {ins_name, Node}, _, [Name | _]}, {0, Names}) ->
      case lists:member(Node, [${others}]) of true -> {0, [Name | Names]}; false -> {0, Names} end;
    (_, Counts) -> Counts end, {0, []}, Trace),
  {iolist_to_binary(lists:join($,, Late)), [{Time, What, X} || {_, Time, What, _, X} <- Trace]}`;

/** Returns the names for which the two tables have processes on different nodes, and these nodes. */
function differences(a: Names, b: Names) {
  return [...new Set([...Object.keys(a.holders), ...Object.keys(b.holders)])]
    .map((name) => ({ name, holders: [a.holders[name], b.holders[name]] }))
    .filter(({ holders: [one, other] }) => one !== other);
}

describeBeam('a cluster of Beamish and Erlang nodes', () => {
  describeNetns('on two networks with one connection', () => {
    let lab: NetLab;
    let trunk: Trunk;
    let host: (side: 0 | 1, number: number) => Host;
    let hosts: Host[];
    let beams: Beam[];
    let members: Member[];
    let names: string[];
    /** The rounds after which only two Erlang nodes did not agree. */
    const excused: string[] = [];
    const mappers: (() => Promise<void>)[] = [];

    beforeAll(async () => {
      lab = new NetLab();
      const bridges = [lab.bridge('west'), lab.bridge('east')] as const;
      trunk = lab.trunk(...bridges);
      host = (side, number) =>
        lab.host(`s${number}`, { bridge: bridges[side], address: `10.79.0.${number}` });
      // The order of the node names decides which node resolves conflicts, and which node is locked first. The names of the Beamish
      // nodes begin with `a`, and those of the Erlang nodes with `b`. So between them, a Beamish node resolves conflicts.
      const [smallest, greatest] = [host(0, 1), host(1, 4)];
      const middle = [host(0, 2), host(1, 3)];
      hosts = IS_CONTROL ? [] : [smallest, greatest];
      const started = Promise.all(
        hosts.map((one) => one.start('a', { gossip: GOSSIP, netTickTime: TICK_SECONDS * 1_000 })),
      );
      const more = IS_CONTROL ? [startBeamOn(smallest, 'a'), startBeamOn(greatest, 'a')] : [];
      beams = await Promise.all([...middle.map((one) => startBeamOn(one)), ...more]);
      names = await started;
      members = [...hosts, ...beams.map(memberOf)];
      const all = [...names, ...beams.map(({ name }) => name)].map((name) => `'${name}'`);
      await Promise.all(beams.map((beam) => beam.eval(keepConnected(all))));
    });

    afterAll(async () => {
      await Promise.all((beams ?? []).map((beam) => beam.kill()));
      await Promise.all(mappers.map((end) => end()));
      await lab?.close();
    });

    /** Erlang code that reconnects lost nodes, as libcluster does. OTP itself does not. */
    const keepConnected = (all: readonly string[]) => `register(reconnect, spawn(fun() ->
      (fun Again() ->
        [net_kernel:connect_node(Node) || Node <- [${all}] -- [node() | nodes()]],
        receive {pause, From} -> From ! paused, receive resume -> ok end after 200 -> ok end, Again()
      end)() end))`;

    /**
     * Repairs the network while no Erlang node tries to connect, and no ARP lookup is open. Either can fail after the repair. `global`
     * would take that for a lost connection, and OTP 25 may then keep the lock on names for ever (see `settled`).
     */
    async function plugBetweenAttempts(): Promise<void> {
      const onAll = (code: string) => Promise.all(beams.map((beam) => beam.eval(code)));
      lab.pinNeighbours();
      await onAll('reconnect ! {pause, self()}, receive paused -> ok end');
      await expect
        .poll(() => onAll('ets:info(sys_dist, size) - length(nodes(connected))'), WHOLE)
        .toEqual(beams.map(() => '0'));
      trunk.plug();
      await onAll('reconnect ! resume');
    }

    async function startBeamOn(host: Host, alive = 'b'): Promise<Beam> {
      const { namespace, address } = host;
      const [epmd, ...args] = within(namespace, ['epmd', '-port', String(EPMD_PORT)]);
      const mapper = spawn(epmd, args, { stdio: 'ignore' });
      const ended = new Promise<void>((resolve) => mapper.once('close', () => resolve()));
      mappers.push(() => {
        mapper.kill('SIGKILL');
        return ended;
      });
      for (let attempt = 0; ; attempt++) {
        try {
          return await startBeam({
            name: `${alive}@${address}`,
            cookie: COOKIE,
            epmdPort: EPMD_PORT,
            within: (program) => within(namespace, program),
            listen: '{0,0,0,0}',
            variables: { GLOBAL_HIGH_LEVEL_TRACE: 'TRUE' },
            flags: ['-kernel', 'net_ticktime', String(TICK_SECONDS), 'net_setuptime', '2'],
          });
        } catch (error) {
          // The port mapper may not be ready yet.
          if (attempt === 3) throw error;
        }
      }
    }

    async function ofBeam(beam: Beam): Promise<Names> {
      const text =
        await beam.eval(`L = fun(X) -> "\\"" ++ X ++ "\\"" end, J = fun(Xs) -> lists:join(",", Xs) end,
        N = fun(A) -> L(atom_to_list(A)) end,
        iolist_to_binary(["{\\"members\\":[", J([N(X) || X <- gen_server:call(global_name_server, get_known)]), "],\\"holders\\":{",
          J([[L(binary_to_list(X)), ":", N(node(global:whereis_name(X)))] || X <- global:registered_names(), global:whereis_name(X) =/= undefined]), "}}"])`);
      return JSON.parse(JSON.parse(text.slice(2, -2)));
    }

    const registerThere = (beam: Beam, name: string) =>
      beam.eval(`global:register_name(<<"${name}">>, spawn(fun() -> receive stop -> ok end end))`);

    const memberOf = (beam: Beam): Member => ({
      names: () => ofBeam(beam),
      register: async (name) => (await registerThere(beam, name)) === 'yes',
    });

    const tables = (): Promise<Names[]> => Promise.all(members.map((member) => member.names()));

    async function joined(): Promise<void> {
      await expect
        .poll(async () => (await tables()).map(({ members }) => members.length), WHOLE)
        .toEqual([3, 3, 3, 3]);
      expect(await Promise.all(beams.map((beam) => beam.eval(SYNC)))).toEqual(beams.map(() => 'ok'));
    }

    async function split(): Promise<void> {
      await expect
        .poll(async () => (await tables()).map(({ members }) => members.length), WHOLE)
        .toEqual([1, 1, 1, 1]);
    }

    async function agreed(): Promise<Names['holders']> {
      let holders: Names['holders'] = {};
      await expect
        .poll(async () => {
          const all = (await tables()).map((one) => JSON.stringify(Object.entries(one.holders).sort()));
          holders = Object.fromEntries(JSON.parse(all[0]!));
          return new Set(all).size;
        }, WHOLE)
        .toBe(1);
      return holders;
    }

    const otherBeams = (beam: Beam | undefined): string[] =>
      beam === undefined ? [] : beams.filter((one) => one !== beam).map(({ name }) => name);

    const trace = (beam: Beam): Promise<string> =>
      beam.eval(
        TRACE(
          otherBeams(beam)
            .map((name) => `'${name}'`)
            .join(),
        ),
      );

    /**
     * Whether Erlang nodes disagree with each other, and nothing else is wrong.
     * @param all - the global names that each node knows
     * @param late - for each Erlang node, the names that it has entered for another Erlang node without a lock
     */
    function isBetweenBeams(all: readonly Names[], late: readonly (readonly string[])[]): boolean {
      const allNames = [...names, ...beams.map(({ name }) => name)];
      const ours = all.slice(0, hosts.length);
      const theirs = all.slice(hosts.length);
      const doDisagree = theirs.some(
        (table, i) =>
          differences(table, theirs[0]!).length > 0 ||
          otherBeams(beams[i]).some((other) => !table.members.includes(other)),
      );
      if (!doDisagree) return false;
      return all.every((table, i) => {
        const others = otherBeams(beams[i - hosts.length]);
        const isOthers = (node: string | undefined): boolean => node !== undefined && others.includes(node);
        const missing = allNames.filter((name) => name !== allNames[i] && !table.members.includes(name));
        const different = ours.flatMap((one) => differences(one, table));
        return (
          missing.every(isOthers) &&
          different.every(
            ({ name, holders }) => holders.some(isOthers) || late[i - hosts.length]?.includes(name) === true,
          )
        );
      });
    }

    /**
     * Like `agreed`. But if BEAMISH_SPLITS is set, it accepts a known fault of OTP 25: its nodes do not always agree on names, even in a
     * cluster without Beamish nodes (with BEAMISH_SPLITS_CONTROL=1, in 3 of 130 rounds). The traces of their name servers show two reasons,
     * both in global.erl:
     *
     * - A registration that is under way when the network fails waits for the next connection (gen_server:multi_call).
     *   Then one member enters the name for the new process, although the lock was released long ago (lock_still_set). The other
     *   members do not. The trace shows such names, so `isBetweenBeams` can ignore them.
     * - A message `in_sync` from before the failure may arrive only after the nodes have connected again (sync_other). It ends the
     *   exchange of names that the two nodes have just started (cancel_locker, reset_node_state). Then one node does not share
     *   names with the other node.
     *
     * If only two Erlang nodes disagree, this function disconnects them and tries once more. Without BEAMISH_SPLITS, it excuses nothing.
     */
    async function settled(plan: string): Promise<Names['holders']> {
      for (let tries = 1; ; tries += 1) {
        try {
          await joined();
          return await agreed();
        } catch (error) {
          const all = await tables();
          const report = [plan, (error as Error).message, ...all.map((one) => JSON.stringify(one))];
          const traces = await Promise.all(beams.map(trace));
          report.push(...beams.map(({ name, output }, i) => `${name} ${traces[i]}\n${output}`));
          const late = traces.map((one) => (/^{<<"([^"]*)/.exec(one)?.[1] ?? '').split(','));
          const text = report.join('\n');
          const isOtpFault = AT_ANY_MOMENT && tries === 1 && isBetweenBeams(all, late);
          if (!isOtpFault) throw new Error(text, { cause: error });
          console.warn(`disconnecting two Erlang nodes that do not agree: ${text}`);
          excused.push(plan);
          for (const { name } of beams.slice(1)) await beams[0]!.eval(`erlang:disconnect_node('${name}')`);
        }
      }
    }

    const after = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

    async function isClean(): Promise<void> {
      for (const beam of beams) {
        expect(beam.output).not.toMatch(/CRASH REPORT|SUPERVISOR REPORT|Error in process/);
        await expect.poll(() => beam.eval('ets:tab2list(global_locks)'), WHOLE).toBe('[]');
      }
    }

    it(`has the same names on all nodes after ${SPLITS} network failures`, {
      tags: 'slow',
      timeout: SPLITS * 60_000 + 120_000,
    }, async () => {
      const silenceMs = TICK_SECONDS * 1_250;
      // A random moment, before or after the nodes notice the failure.
      const moment = fc.integer({ min: 0, max: 2 * silenceMs });
      await joined();
      const plans = await fc.sample(fc.tuple(moment, fc.tuple(moment, moment, moment, moment)), {
        numRuns: SPLITS,
      });
      for (const [round, [healMs, registerMs]] of plans.entries()) {
        const name = `round${round}`;
        const plan = `${name}: network recovered after ${healMs} ms, names registered after ${registerMs.join(', ')} ms`;
        if (AT_ANY_MOMENT) await Promise.all(beams.map(trace));
        trunk.unplug();
        const registrations = members.map((member, i) =>
          after(registerMs[i]!).then(() => member.register(name)),
        );
        if (AT_ANY_MOMENT) {
          await after(healMs);
          trunk.plug();
        } else {
          await split();
          await Promise.all(registrations);
          await plugBetweenAttempts();
        }
        const answers = await Promise.all(registrations);
        const won = answers.filter((answer) => answer).length;
        // In each part of the cluster, one node gets the name. At first there are two parts. There can be up to four, because Erlang
        // nodes disconnect from each other if they are not connected to the same nodes.
        expect(won, plan).toBeGreaterThan(0);
        expect(won, plan).toBeLessThan(5);
        const holders = await settled(`${plan}: ${answers}`);
        expect(Object.keys(holders), plan).toContain(name);
      }
      // The known fault of OTP (see `settled`) may occur in a tenth of the rounds.
      expect(excused.length, excused.join('\n')).toBeLessThanOrEqual(SPLITS / 10);
      await isClean();
    });

    it.runIf(!IS_CONTROL)(
      'frees the names and locks of a node that is killed while it registers names',
      { tags: 'slow' },
      async () => {
        const found = (victim: string) => async () =>
          Object.values((await hosts[0]!.names()).holders).includes(victim);
        const wanted = Array.from({ length: 60 }, (_, i) => `wanted${i}`);
        const ours = host(0, 5);
        const victim = await ours.start('v', { gossip: GOSSIP, netTickTime: TICK_SECONDS * 1_000 });
        await expect
          .poll(async () => (await tables()).map(({ members }) => members.length), WHOLE)
          .toEqual([4, 4, 4, 4]);
        for (const name of wanted) ours.tell(`register ${name}`);
        await expect.poll(found(victim), WHOLE).toBe(true);
        await ours.kill();
        await joined();

        const beam = await startBeamOn(host(1, 6));
        await beam.eval(keepConnected([`'${names[1]}'`]));
        await expect
          .poll(async () => (await tables()).map(({ members }) => members.length), WHOLE)
          .toEqual([4, 4, 4, 4]);
        const list = wanted.map((name) => `<<"${name}">>`).join();
        const cut = beam
          .eval(`[global:register_name(N, self()) || _ <- lists:seq(1, 1000), N <- [${list}]]`)
          .catch(() => 'killed');
        await expect.poll(found(beam.name), WHOLE).toBe(true);
        await beam.kill();
        expect(await cut).toBe('killed');

        const left = Object.values(await settled('after the kills'));
        expect(excused).not.toContain('after the kills');
        expect(left).not.toContain(victim);
        expect(left).not.toContain(beam.name);
        expect(await Promise.all(wanted.map((name) => hosts[1]!.register(name)))).toEqual(
          wanted.map(() => true),
        );
        await agreed();
        await isClean();
      },
    );
  });
});
