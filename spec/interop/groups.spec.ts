import { afterAll, beforeAll, expect, it } from 'vitest';
import { atom, charlist, float, type Node, type Pid, type Self, tuple } from '../../src/index.ts';
import { type Beam, describeBeam } from '../support/beam.ts';
import { Lab, once } from './lab.ts';

describeBeam('the groups of an Erlang node and a Beamish node', () => {
  let lab: Lab;
  let beam: Beam;
  let node: Node;

  beforeAll(async () => {
    lab = await Lab.open();
    [beam, node] = await Promise.all([lab.beam('beam'), lab.node('ours', { hidden: false })]);
    await beam.eval(`
      {ok, _} = pg:start(pg),
      Loop = fun Loop() -> receive {ask, From, Fun} -> From ! {done, Fun()}, Loop(); stop -> ok end end,
      register(member, spawn(Loop)),
      ok = pg:join({room, 1}, whereis(member))
    `);
  });

  afterAll(() => lab?.close());

  const idle = (): Pid => node.spawn(async (self: Self) => void (await self.receive()));

  async function hasMembers(
    group: unknown,
    size: number,
    groups: Pick<Node['groups'], 'members' | 'monitor'> = node.groups,
  ) {
    if (groups.members(group).length === size) return;
    await new Promise<void>((resolve) => {
      const watch = groups.monitor(group, () => {
        if (groups.members(group).length !== size) return;
        watch.stop();
        resolve();
      });
    });
  }

  /** Waits until a group has this many members on the Erlang node, and resolves to the nodes of the members. */
  const hasMembersThere = (group: string, size: number, scope = 'pg') =>
    beam.eval(`
      Wait = fun Wait() ->
        case pg:get_members(${scope}, ${group}) of
          Members when length(Members) =:= ${size} -> lists:sort([node(P) || P <- Members]);
          _ -> timer:sleep(5), Wait()
        end
      end,
      Wait()
    `);

  it('are shared as soon as the nodes connect', async () => {
    await node.groups.join(tuple(atom('room'), 2), idle());
    await node.connect(beam.name);
    await hasMembers(tuple(atom('room'), 1), 1);
    expect(node.groups.members(tuple(atom('room'), 1)).map(({ node: name }) => name)).toEqual([beam.name]);
    expect(await hasMembersThere('{room, 2}', 1)).toBe(`['${node.name}']`);
  });

  it('are different for the names 1 and 1.0', async () => {
    await beam.eval('[ok = pg:join(Group, whereis(member)) || Group <- [1, 1.0, 1.0]]');
    await hasMembers(float(1), 2);
    await hasMembers(1, 1);
    await beam.eval('ok = pg:leave(1.0, [whereis(member), whereis(member)])');
    await hasMembers(float(1), 0);
    expect(node.groups.members(1)).toHaveLength(1);
    await beam.eval('ok = pg:leave(1, whereis(member))');
  });

  it('change on the Erlang node when Beamish processes join, leave and end', async () => {
    const [one, two] = [idle(), idle()];
    await node.groups.join('text', one);
    await node.groups.join('text', [one, two]);
    expect(await hasMembersThere('<<"text">>', 3)).toBe(`['${node.name}','${node.name}','${node.name}']`);
    await node.groups.leave('text', one);
    await hasMembersThere('<<"text">>', 2);
    node.exit(one, 'kill');
    await hasMembersThere('<<"text">>', 1);
    await node.groups.join(tuple(atom('any'), charlist('term'), { key: [1.5] }), two);
    await hasMembersThere('{any, "term", #{<<"key">> => [1.5]}}', 1);
    // One message removes the process from both groups.
    node.exit(two, 'kill');
    await hasMembersThere('<<"text">>', 0);
    await hasMembersThere('{any, "term", #{<<"key">> => [1.5]}}', 0);
    // OTP 29.0 also lists groups whose remote members have all left.
    const groups = 'lists:sort([G || G <- pg:which_groups(), pg:get_members(G) =/= []])';
    expect(await beam.eval(groups)).toBe('[{room,1},{room,2}]');
  });

  it('change on the Beamish node when Erlang processes join, leave and end', async () => {
    const changes: unknown[] = [];
    node.groups.on('join', (group, pids) => changes.push(['join', group, pids.length]));
    node.groups.on('leave', (group, pids) => changes.push(['leave', group, pids.length]));
    await beam.eval('M = whereis(member), ok = pg:join(g, [M, M]), ok = pg:join(h, M), ok = pg:leave(g, M)');
    await hasMembers(atom('h'), 1);
    await hasMembers(atom('g'), 1);
    expect(changes).toEqual([
      ['join', atom('g'), 2],
      ['join', atom('h'), 1],
      ['leave', atom('g'), 1],
    ]);
    await beam.eval('exit(whereis(member), kill)');
    await hasMembers(atom('h'), 0);
    expect(node.groups.which()).toEqual([tuple(atom('room'), 2)]);
  });

  it('are shared again after a scope restarts and after the nodes reconnect', async () => {
    await node.groups.join('again', idle());
    await hasMembersThere('<<"again">>', 1);
    node.exit(node.whereis('pg')!, 'kill');
    await hasMembersThere('<<"again">>', 1);
    await beam.eval(`
      Ref = monitor(process, pg), exit(whereis(pg), kill), receive {'DOWN', Ref, _, _, _} -> ok end,
      {ok, _} = pg:start(pg),
      ok = pg:join(after_kill, spawn(fun() -> receive stop -> ok end end))
    `);
    await hasMembers(atom('after_kill'), 1);
    await hasMembersThere('<<"again">>', 1);
    const down = once(node, 'nodedown', beam.name);
    await beam.eval(`erlang:disconnect_node('${node.name}')`);
    await down;
    await hasMembers(atom('after_kill'), 0);
    expect(await beam.eval('pg:get_members(<<"again">>)')).toBe('[]');
    await node.connect(beam.name);
    await hasMembers(atom('after_kill'), 1);
    await hasMembersThere('<<"again">>', 1);
  });

  it('are separate in each scope, whichever node starts the scope first', async () => {
    const chat = node.groups.scope('chat');
    await chat.join('room', idle());
    expect(await beam.eval('undefined = whereis(chat), {ok, _} = pg:start(chat), ok')).toBe('ok');
    await hasMembersThere('<<"room">>', 1, 'chat');
    expect(await beam.eval('pg:get_members(<<"room">>)')).toBe('[]');
    await beam.eval(
      '{ok, _} = pg:start(theirs), ok = pg:join(theirs, x, spawn(fun() -> receive stop -> ok end end))',
    );
    await hasMembers(atom('x'), 1, node.groups.scope('theirs'));
  });

  it('can have thousands of members', async () => {
    const some = Array.from({ length: 50 }, idle);
    const many = Array.from({ length: 60 }, () => some).flat();
    await node.groups.join('many', many);
    await beam.eval('{ok, _} = pg:start(big)');
    const big = node.groups.scope('big');
    await big.join('many', many);
    await hasMembersThere('<<"many">>', 3_000);
    await hasMembersThere('<<"many">>', 3_000, 'big');
    for (const pid of some) node.exit(pid, 'kill');
    await hasMembersThere('<<"many">>', 0, 'big');
    await hasMembersThere('<<"many">>', 0);
  });

  it('have caused no crash on the Erlang node', async () => {
    // The process of a scope crashes when it gets an unknown message.
    expect(
      await beam.eval(`
        Info = fun(N) -> element(2, process_info(whereis(N), message_queue_len)) end,
        [{N, is_pid(whereis(N)), Info(N)} || N <- [pg, chat, theirs, big]]
      `),
    ).toBe('[{pg,true,0},{chat,true,0},{theirs,true,0},{big,true,0}]');
    expect(node.inspect().counters['groups.ignored.malformed']).toBe(undefined);
  });
});
