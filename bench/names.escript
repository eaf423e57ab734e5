#!/usr/bin/env escript
%% An Erlang node with the operations of workers/names.mjs. It reads one call from each line, and prints a number.
-module(names).
-mode(compile).
-export([main/1]).

main([Name, TickSeconds]) ->
    Options = #{name_domain => longnames, net_ticktime => list_to_integer(TickSeconds)},
    {ok, _} = net_kernel:start(list_to_atom(Name), Options),
    serve().

serve() ->
    {ok, Call} = io:read(""),
    io:format("=~p~n", [run(Call)]),
    serve().

run({connect, Nodes}) ->
    [spawn(net_kernel, connect_node, [Node]) || Node <- Nodes],
    run({members, length(Nodes)});
run({members, Count}) ->
    until(fun() -> length(nodes()) >= Count end),
    ok = global:sync(),
    Count;
run({fill, Count}) ->
    length([register_one() || _ <- lists:seq(1, Count)]);
run({register_for, Ms}) ->
    register_until(erlang:monotonic_time(millisecond) + Ms, 0);
run({join, Nodes, Names}) ->
    [spawn(net_kernel, connect_node, [Node]) || Node <- Nodes],
    until(fun() -> length(nodes()) >= length(Nodes) andalso ets:info(global_names, size) >= Names end),
    register_one(),
    ets:info(global_names, size);
run(register_and_lock) ->
    register_one(),
    1 = global:trans({job, self()}, fun() -> 1 end);
run(sent_bytes) ->
    Stats = [inet:getstat(Socket, [send_oct]) || {_, Socket} <- erlang:system_info(dist_ctrl)],
    lists:sum([Bytes || {ok, [{send_oct, Bytes}]} <- Stats]).

register_one() ->
    Name = iolist_to_binary([atom_to_list(node()), $-, integer_to_list(erlang:unique_integer([positive]))]),
    yes = global:register_name(Name, spawn(timer, sleep, [infinity])).

%% Counts the registrations that end in time.
register_until(EndMs, Count) ->
    register_one(),
    case erlang:monotonic_time(millisecond) < EndMs of
        true -> register_until(EndMs, Count + 1);
        false -> Count
    end.

until(IsDone) ->
    case IsDone() of
        true -> ok;
        false -> timer:sleep(2), until(IsDone)
    end.
