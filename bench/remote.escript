#!/usr/bin/env escript
%% An Erlang node with the operations of workers/remote.mjs. It reads one call from each line, and prints a number.
-module(remote).
-mode(compile).
-export([main/1, init/1, handle_call/3, idle/0, brief/0]).

main([Name]) ->
    {ok, _} = net_kernel:start(list_to_atom(Name), #{name_domain => longnames}),
    serve().

serve() ->
    {ok, Call} = io:read(""),
    io:format("=~p~n", [run(Call)]),
    serve().

run(listen) ->
    {ok, _} = gen_server:start({local, echo}, remote, [], [{spawn_opt, [{message_queue_data, off_heap}]}]),
    0;
run({prepare, Server, Load, Size}) ->
    %% All callers share the value, as in JavaScript, so their garbage collections do not copy it.
    persistent_term:put(act, act(Server, Load, Size)),
    0;
run({repeat, Callers, Ms}) ->
    Main = self(),
    Act = persistent_term:get(act),
    EndMs = erlang:monotonic_time(millisecond) + Ms,
    Pids = [spawn_link(fun() -> Main ! {self(), repeat(Act, EndMs, 1)} end) || _ <- lists:seq(1, Callers)],
    lists:sum([receive {Pid, Count} -> Count end || Pid <- Pids]).

repeat(Act, EndMs, Count) ->
    Act(),
    case erlang:monotonic_time(millisecond) < EndMs of
        true -> repeat(Act, EndMs, Count + 1);
        false -> Count
    end.

%% spawn/4 waits for the pid. Without a connection, it would return a local one.
act(Server, killed, _) ->
    fun() -> Pid = spawn(Server, remote, idle, []), Server = node(Pid), exit(Pid, kill) end;
act(Server, brief, _) ->
    fun() -> Server = node(spawn(Server, remote, brief, [])) end;
act(Server, Load, Size) ->
    Value = value(Load, Size),
    Echo = fun() -> gen_server:call({echo, Server}, {echo, Value}) end,
    Value = Echo(),
    Echo.

value(number, Size) -> Size;
value(bytes, Size) -> rand:bytes(Size);
value(text, Size) -> binary:copy(<<"0123456789">>, Size div 10);
value(records, Size) -> [record(Id) || Id <- lists:seq(0, Size - 1)].

record(Id) ->
    Name = <<"customer number ", (integer_to_binary(Id))/binary>>,
    #{id => Id, name => Name, total => Id + 0.5, tags => [<<"new">>, <<"gift">>]}.

idle() -> receive stop -> ok end.
brief() -> ok.

init([]) -> {ok, none}.
handle_call({echo, Value}, _From, State) -> {reply, Value, State}.
