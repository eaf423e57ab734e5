%% Executes Erlang code for a test inside an Erlang node. The test sends this file over a socket, and the node compiles it in memory, so it
%% works with every release of OTP. The node sends the compiled module back, for the next nodes. Then the test sends requests:
%%
%%   request: Id u32, Kind u8, text UTF-8. The kind is a character: e (evaluate the text), l (load the source of a module) or s (stop)
%%   answer:  Id u32, the character o, length u32, value printed as text UTF-8, value as external term
%%            Id u32, the character x, then the class, reason and stack of an error as text UTF-8
%%
%% Each request runs in its own process, so a request that waits does not delay the next. When the socket closes, the node halts, so a test
%% that crashes leaves no node behind. This file must not use macros or includes, because no preprocessor runs.
-module(beamish_driver).
-export([run/2]).

run(Socket, Compiled) ->
    register(beamish_driver, self()),
    ok = gen_tcp:send(Socket, Compiled),
    ok = inet:setopts(Socket, [{active, true}]),
    loop(Socket).

loop(Socket) ->
    receive
        {tcp, Socket, <<Id:32, $s>>} ->
            ok = gen_tcp:send(Socket, answer(Id, ok)),
            init:stop(),
            loop(Socket);
        {tcp, Socket, <<Id:32, Kind, Text/binary>>} ->
            Driver = self(),
            spawn(fun() -> Driver ! {answer, work(Id, Kind, Text)}, idle() end),
            loop(Socket);
        {answer, Bytes} ->
            ok = gen_tcp:send(Socket, Bytes),
            loop(Socket);
        {tcp_closed, Socket} ->
            halt(0)
    end.

%% The process of a request never ends. If it did, supervisors that it has started with start_link would end too.
idle() ->
    receive beamish_driver_never -> ok end.

work(Id, Kind, Text) ->
    try
        answer(Id, perform(Kind, unicode:characters_to_list(Text)))
    catch
        Class:Reason:Stack ->
            Description = io_lib:format("~0tp:~0tp ~0tp", [Class, Reason, Stack]),
            <<Id:32, $x, (unicode:characters_to_binary(Description))/binary>>
    end.

perform($e, Text) ->
    {ok, Tokens, _} = erl_scan:string(Text ++ "."),
    {ok, Expressions} = erl_parse:parse_exprs(Tokens),
    {value, Value, _} = erl_eval:exprs(Expressions, erl_eval:new_bindings()),
    Value;
perform($l, Text) ->
    {ok, Module, Binary} = compile:forms(forms(Text, 1), [report_errors]),
    {module, Module} = code:load_binary(Module, atom_to_list(Module), Binary),
    Module.

forms(Text, Line) ->
    case erl_scan:tokens([], Text, Line) of
        {done, {ok, Tokens, Next}, Rest} ->
            {ok, Form} = erl_parse:parse_form(Tokens),
            [Form | forms(Rest, Next)];
        _ ->
            []
    end.

answer(Id, Value) ->
    Text = unicode:characters_to_binary(io_lib:format("~0tp", [Value])),
    <<Id:32, $o, (byte_size(Text)):32, Text/binary, (term_to_binary(Value))/binary>>.
