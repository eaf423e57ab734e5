/**
 * Asks nodes of Erlang and Elixir the same questions as Beamish nodes. Each question is Erlang code, which
 * the node evaluates, so nothing must be installed there.
 */

import { atom } from '../../core/term/atom.ts';
import { charlist } from '../../core/term/list.ts';
import { Tuple, tuple } from '../../core/term/tuple.ts';
import type { Node } from '../../node.ts';

const TEXT = `
  Text = fun(X) when is_atom(X) ->
              case atom_to_list(X) of "Elixir." ++ Rest -> unicode:characters_to_binary(Rest); All -> unicode:characters_to_binary(All) end;
            (X) ->
              case is_binary(X) andalso unicode:characters_to_binary(X) of
                X -> X;
                _ -> unicode:characters_to_binary(io_lib:format("~0tp", [X]))
              end end,
  Function = fun(M, F, A) ->
    Dot = case atom_to_list(M) of "Elixir." ++ _ -> "."; _ -> ":" end,
    iolist_to_binary([Text(M), Dot, Text(F), "/", integer_to_list(A)])
  end,
`;

/**
 * Erlang functions that most questions below use. `IsOwn` says whether a process belongs to Erlang or Elixir
 * itself, and not to the user's program. `Parent` finds the process that has started another one. Before OTP
 * 25, it finds only the parents of processes that `proc_lib` has started.
 */
const COMMON = `${TEXT}
  Short = fun(P) -> [_, Id, Serial] = string:lexemes(pid_to_list(P), "<.>"), iolist_to_binary(["0.", Id, ".", Serial]) end,
  Place = fun(P) -> #{<<"pid">> => Short(P), <<"node">> => atom_to_binary(node(P), utf8)} end,
  Find = fun(T) ->
    Name = unicode:characters_to_list(T),
    Named = fun(N) -> try whereis(list_to_existing_atom(N)) catch error:_ -> undefined end end,
    try list_to_pid("<" ++ Name ++ ">") catch error:_ ->
      case Named(Name) of undefined -> Named("Elixir." ++ Name); Pid -> Pid end
    end
  end,
  Called = fun({M, init, 1}) -> Text(M);
              ({supervisor, 'Elixir.Supervisor.Default', _}) -> <<"Supervisor">>;
              ({M, F, A}) -> Function(M, F, A);
              (_) -> <<"unknown">> end,
  Item = fun(P, Key) -> try process_info(P, Key) of {_, V} -> V; _ -> undefined catch error:_ -> undefined end end,
  Actor = fun(P) ->
    Called(case proc_lib:translate_initial_call(P) of {proc_lib, init_p, _} -> Item(P, current_function); Call -> Call end)
  end,
  Parent = fun(P) ->
    case Item(P, parent) of
      Known when is_pid(Known) -> Known;
      _ -> try hd(proplists:get_value('$ancestors', Item(P, dictionary))) of
             Name when is_atom(Name) -> whereis(Name);
             Pid -> Pid
           catch error:_ -> undefined end
    end
  end,
  Own = [kernel, stdlib, sasl, compiler, crypto, public_key, ssl, inets, runtime_tools, os_mon, elixir, logger, iex, mix, eex, ex_unit],
  First = whereis(application_controller),
  Belongs = fun({Now, App}) ->
    lists:member(Now, [{application_master, main_loop, 2}, {application_master, loop_it, 4}])
      orelse case App of {ok, Name} -> lists:member(Name, Own); _ -> false end
  end,
  IsOwn = fun(P) -> P =< First orelse Belongs({Item(P, current_function), application:get_application(P)}) end,
`;

/**
 * `Rows` describes processes, without those that have ended. If `All` is false, it leaves out Erlang's own
 * processes that have fewer than 10 messages.
 *
 * A node may have very many processes, and our code is interpreted, which is slow. So compiled functions read
 * all processes and make the rows from columns, and `Each` calls our code only once for each different value
 * of a column.
 */
const ROWS = `
  Rows = fun(Given, All) ->
    Same = fun(Value, List) -> lists:duplicate(length(List), Value) end,
    Keys = [registered_name, status, message_queue_len, memory, current_function | [parent || Item(First, parent) =/= undefined]],
    Read = lists:zip(Given, lists:zipwith(fun erlang:process_info/2, Given, Same(Keys, Given))),
    {Ps, Facts} = lists:unzip([Known || {_, [_ | _]} = Known <- Read]),
    Column = fun(N) -> element(2, lists:unzip(lists:zipwith(fun lists:nth/2, Same(N, Ps), Facts))) end,
    Each = fun(Describe, Values) ->
      Known = maps:from_list([{Value, Describe(Value)} || Value <- lists:usort(Values)]),
      lists:zipwith(fun maps:get/2, Values, Same(Known, Values))
    end,
    Mailboxes = Column(3),
    Running = Column(5),
    Calls = lists:zip(lists:map(fun proc_lib:translate_initial_call/1, Ps), Running),
    Parents = case Keys of [_, _, _, _, _, parent] -> Column(6); _ -> [Parent(P) || P <- Ps] end,
    Brackets = [<<"<">>, <<">">>],
    Add = fun({Key, Values}, Maps) -> lists:zipwith3(fun maps:put/3, Same(Key, Ps), Values, Maps) end,
    Found = lists:foldl(Add, Same(#{<<"restarts">> => undefined}, Ps), [
      {<<"pid">>, binary:split(list_to_binary(lists:map(fun erlang:pid_to_list/1, Ps)), Brackets, [global, trim_all])},
      {<<"name">>, Each(fun([]) -> undefined; (Name) -> Text(Name) end, Column(1))},
      {<<"actor">>, Each(fun({{proc_lib, init_p, _}, Now}) -> Called(Now); ({Call, _}) -> Called(Call) end, Calls)},
      {<<"status">>, Each(Text, Column(2))},
      {<<"mailbox">>, Mailboxes},
      {<<"memory">>, Column(4)},
      {<<"parent">>, Each(fun(P) when is_pid(P), node(P) =:= node() -> Short(P); (_) -> undefined end, Parents)}]),
    Owned = Each(Belongs, lists:zip(Running, lists:map(fun application:get_application/1, Ps))),
    [Row || {Row, {P, Mailbox, IsErlang}} <- lists:zip(Found, lists:zip3(Ps, Mailboxes, Owned)),
      All orelse Mailbox >= 10 orelse not (IsErlang orelse P =< First)]
  end,
`;

/** Makes the process a part of Erlang's application `kernel`, so that `IsOwn` recognizes it. */
const JOIN_KERNEL = 'group_leader(element(2, process_info(whereis(kernel_sup), group_leader)), self()),';

const MEASURE = `
  Measured = fun(Key) ->
    Processes = processes() -- [self()],
    lists:zip(lists:zipwith(fun erlang:process_info/2, Processes, lists:duplicate(length(Processes), Key)), Processes)
  end,
  Largest = fun(Pairs) -> lists:reverse(lists:keysort(1, lists:reverse(Pairs))) end,
`;

/**
 * Erlang code that answers the questions of `Inspector` on a node of OTP 23 or later. `Args` are the
 * arguments of the question. The answers have the same form as the answers of a Beamish node.
 */
export const QUESTIONS = {
  summary: `
    #{<<"nodes">> => [atom_to_binary(N, utf8) || N <- nodes()],
      <<"hidden">> => [atom_to_binary(N, utf8) || N <- nodes(hidden)],
      <<"missing">> => [],
      <<"processes">> => erlang:system_info(process_count),
      <<"memory">> => erlang:memory(total),
      <<"runQueue">> => erlang:statistics(total_run_queue_lengths),
      <<"uptimeMs">> => element(1, erlang:statistics(wall_clock)),
      <<"software">> =>
        [unicode:characters_to_binary(["Elixir ", V]) || {ok, V} <- [application:get_key(elixir, vsn)]]
        ++ [unicode:characters_to_binary(["OTP ", erlang:system_info(otp_release)])],
      <<"pools">> => []}`,
  processes: `${COMMON}${ROWS}${MEASURE}
    [All, Sort, Limit, _Search] = Args,
    Pairs = Measured(case Sort of <<"memory">> -> memory; _ -> message_queue_len end),
    Take = fun Take([], Found) -> {length(Found), Found};
               Take(_, Found) when length(Found) >= Limit -> {length(Pairs), Found};
               Take(Rest, Found) ->
                 {Next, Later} = lists:split(min(Limit + 100, length(Rest)), Rest),
                 Take(Later, Found ++ Rows(element(2, lists:unzip(Next)), All))
           end,
    {Total, Found} = Take(case Sort of <<>> -> Pairs; _ -> Largest(Pairs) end, []),
    #{<<"total">> => Total, <<"rows">> => lists:sublist(Found, Limit)}`,
  // The dashboard asks this every second. Mostly, no messages wait, and then it does not ask for `rows`,
  // whose code takes 3 ms.
  waiting: `${MEASURE}
    [Limit] = Args,
    IsWaiting = ets:match_spec_compile([{{{'_', '$1'}, '_'}, [{'>', '$1', 0}], ['$_']}]),
    [P || {_, P} <- lists:sublist(Largest(ets:match_spec_run(Measured(message_queue_len), IsWaiting)), Limit)]`,
  rows: `${COMMON}${ROWS}
    [Processes, Limit] = Args,
    lists:sublist(Rows(Processes, false), Limit)`,
  // Reading a mailbox or a state copies all of it, which is too slow for a mailbox with more than 1000
  // messages, and for a process with more than 50 MB. Only processes of Erlang's standard kinds, such as
  // `gen_server`, answer when `sys:get_state` asks for their state. Erlang's own processes are not asked,
  // because their states contain cookies and private keys. The states of supervisors contain all arguments of
  // their children, and those of libcluster (`Cluster.…`) the secret for gossip. A process that has not yet
  // handled an earlier question (a message that begins with `system`) is not asked again, because the
  // questions would fill its mailbox.
  process: `${COMMON}${ROWS}
    [Name] = Args,
    Describe = fun(P) when is_pid(P), node(P) =:= node() ->
                    case Item(P, registered_name) of
                      R when is_atom(R), R =/= undefined -> iolist_to_binary([Short(P), " (", Text(R), ")"]);
                      _ -> iolist_to_binary([Short(P), " (", Actor(P), ")"])
                    end;
                  (P) when is_pid(P) -> iolist_to_binary([Short(P), " on ", atom_to_binary(node(P), utf8)]);
                  ({process, P}) when is_pid(P) -> iolist_to_binary([Short(P), " on ", atom_to_binary(node(P), utf8)]);
                  ({process, {R, N}}) -> iolist_to_binary([Text(R), " on ", atom_to_binary(N, utf8)]);
                  (X) -> Text(X) end,
    P = Find(Name),
    case is_pid(P) andalso {process_info(P, [links, monitors, monitored_by, trap_exit]), Rows([P], true)} of
      {[{_, Links}, {_, Monitors}, {_, By}, {_, Trap}], [#{<<"mailbox">> := Mailbox, <<"memory">> := Memory} = Row]} ->
        IsLarge = Memory > 50000000,
        All = case not IsLarge andalso Mailbox =< 1000 andalso Item(P, messages) of L when is_list(L) -> L; _ -> [] end,
        Messages = [X || X <- All, not is_tuple(X) orelse element(1, X) =/= system],
        Start = proc_lib:translate_initial_call(P),
        IsSecret = IsOwn(P) orelse lists:prefix("Elixir.Cluster.", atom_to_list(element(1, Start))),
        Behaves = case {Start, Item(P, current_function)} of
          {{supervisor, _, _}, _} -> false;
          {{'Elixir.DynamicSupervisor', _, _}, _} -> false;
          {{_, init, 1}, _} -> true;
          {_, {M, _, _}} -> lists:member(M, [gen_server, gen_statem, gen_event]);
          _ -> false
        end,
        Late = <<"unknown: the process did not answer within 1000 ms">>,
        State = case Behaves andalso P =/= self() andalso not IsSecret of
          true when IsLarge -> <<"unknown: the process has more than 50 MB, so reading its state would take too long">>;
          true when length(All) > length(Messages) -> Late;
          true -> try unicode:characters_to_binary(io_lib:format("~0tP", [sys:get_state(P, 1000), 200]))
                  catch _:_ -> Late end;
          false -> undefined
        end,
        maps:merge(Row,
          #{<<"trapExit">> => Trap, <<"links">> => [Describe(X) || X <- Links],
            <<"monitors">> => [Describe(X) || X <- Monitors], <<"monitoredBy">> => [Describe(X) || X <- By],
            <<"messages">> => [unicode:characters_to_binary(io_lib:format("~0tP", [X, 50])) || X <- lists:sublist(Messages, 10)],
            <<"handling">> => case Item(P, current_function) of
              {W, F, A} when W =/= gen_server, W =/= gen_statem, W =/= gen_event, F =/= hibernate ->
                Function(W, F, A);
              _ -> undefined
            end,
            <<"state">> => State, <<"isOfProgram">> => not IsSecret,
            <<"isElixir">> => erlang:function_exported('Elixir.Kernel', inspect, 2)});
      _ -> undefined
    end`,
  // `C` is the socket of a connection, or with TLS a process, for which we get no byte counts. `send_pend`
  // counts unsent bytes.
  links: `
    Links = erlang:system_info(dist_ctrl),
    HasTls = lists:member(init:get_argument(proto_dist), [{ok, [["inet_tls"]]}, {ok, [["inet6_tls"]]}]),
    Asking = self(),
    [spawn(fun() -> Asking ! {links, N, timer:tc(fun() -> net_adm:ping(N) end)} end) || {N, _} <- Links],
    Times = (fun Wait(0, Got) -> Got;
                 Wait(Left, Got) ->
                   receive {links, N, {Time, pong}} -> Wait(Left - 1, Got#{N => Time / 1000});
                           {links, _, _} -> Wait(Left - 1, Got)
                   after 500 -> Got end
             end)(length(Links), #{}),
    #{<<"delayMs">> => undefined,
      <<"links">> => [
        begin
          Stats = case is_port(C) andalso inet:getstat(C, [send_oct, recv_oct, send_pend]) of {ok, L} -> L; _ -> [] end,
          #{<<"node">> => atom_to_binary(N, utf8), <<"roundTripMs">> => maps:get(N, Times, undefined),
            <<"encrypted">> => if is_port(C) -> false; HasTls -> true; true -> undefined end,
            <<"sentBytes">> => proplists:get_value(send_oct, Stats), <<"receivedBytes">> => proplists:get_value(recv_oct, Stats),
            <<"unsentBytes">> => proplists:get_value(send_pend, Stats)}
        end || {N, C} <- Links]}`,
  // Erlang keeps no numbers of the past.
  record: 'undefined',
  methods: 'undefined',
  // Erlang keeps no log lines either. So `beamish_log` does, which the question `keepLog` has started.
  log: `
    [After] = Args,
    case whereis(beamish_log) of
      undefined -> undefined;
      Log ->
        Ref = monitor(process, Log),
        Log ! {lines, self(), Ref},
        receive
          {Ref, Lines} -> demonitor(Ref, [flush]), [Line || #{<<"atMs">> := At} = Line <- lists:reverse(Lines), At > After];
          {'DOWN', Ref, _, _, _} -> undefined
        end
    end`,
  // Starts a process that keeps the latest log lines. It ends `KeepMs` after the last question. It gets
  // them from a handler of Erlang's `logger`, whose filter stops each event, so that the handler itself
  // writes nothing. A primary filter would also run for each event below the level `notice`, which takes 14
  // µs. The reports of crashes contain states and messages, so only their reasons are shown. Some reasons
  // also contain the state, and so may exceptions of Elixir without a text, such as `KeyError`. If Elixir has
  // made a text of the report, the reason is in `crash_reason`. The processes of libcluster know the secret
  // for gossip, so even the reasons of their crashes are hidden.
  //
  // `Filter` runs in each process that writes a line, with a copy of all variables that exist when it is
  // defined. So it is defined first, and `Show` is in a table. If there are more than 50 lines before the
  // next question, it leaves out the others. The count begins anew before the answer, so that no later line
  // meets the old count.
  keepLog: `
    Filter = fun(Event, Log) ->
      try ets:update_counter(beamish_log, lines, 1) =< 50 andalso (ets:lookup_element(beamish_log, show, 2))(Event, Log) catch _:_ -> ok end,
      stop
    end,
    ${TEXT}
    [KeepMs] = Args,
    Why = fun Why({_, Reason, [{_, _, _, _} | _] = Stack}) -> Why({Reason, Stack});
              Why({Reason, [{M, F, A, _} | _]}) -> [Why(Reason), " in ", Function(M, F, if is_list(A) -> length(A); true -> A end)];
              Why({Reason, {M, F, A}}) when is_atom(M), is_atom(F), is_list(A) -> Why(Reason);
              Why({Reason, []}) -> Why(Reason);
              Why({'EXIT', Reason}) -> Why(Reason);
              Why({badkey, Key, _State}) -> Why({badkey, Key});
              Why({bad_return_value, _State}) -> "bad_return_value";
              Why(#{'__struct__' := Kind, message := Said}) when is_binary(Said) -> [Text(Kind), ": ", Said];
              Why(#{'__struct__' := Kind}) -> Text(Kind);
              Why(Reason) -> io_lib:format("~tP", [Reason, 20]) end,
    Crash = fun(Who, Reason) -> {"~ts has crashed: ~ts", [Text(Who), Why(Reason)]} end,
    Message = fun({report, #{label := {supervisor, What}, report := Report}}) ->
                   [{_, Supervisor}, Reason, Child] = [proplists:get_value(Key, Report) || Key <- [supervisor, reason, offender]],
                   Id = proplists:get_value(id, Child),
                   case What of
                     start_error -> {"~ts cannot start ~ts: ~ts", [Text(Supervisor), Text(Id), Why(Reason)]};
                     shutdown -> {"~ts ends, because ~ts has crashed too often", [Text(Supervisor), Text(Id)]};
                     _ when Reason =:= killed -> {"~ts of ~ts was killed", [Text(Id), Text(Supervisor)]};
                     _ -> none
                   end;
                 ({report, #{label := {proc_lib, crash}, report := [Info | _]}}) ->
                   case proplists:get_value(initial_call, Info) of
                     {_, init, _} -> none;
                     _ -> Crash(proplists:get_value(pid, Info), proplists:get_value(error_info, Info))
                   end;
                 ({report, #{label := {'Elixir.Task.Supervisor', _}}}) -> none;
                 ({report, #{label := {_, terminate}, name := Name, reason := Reason}}) -> Crash(Name, Reason);
                 ({"Error in process " ++ _, [Pid, _, Reason]}) -> Crash(Pid, Reason);
                 (Other) -> Other end,
    Shown = fun(#{msg := {Kind, _}, meta := Meta}, "Elixir.Cluster." ++ _ = Module) when Kind =:= report; is_map_key(crash_reason, Meta) ->
                 {"~ts has crashed", [lists:nthtail(7, Module)]};
               (#{msg := {string, _}, meta := #{crash_reason := Reason, pid := P}}, _) -> Crash(P, Reason);
               (#{msg := Given}, _) -> try Message(Given) catch _:_ -> Given end end,
    Show = fun(#{level := Level, meta := #{time := Time}} = Event, Log) ->
      {Start, _, _} = proc_lib:translate_initial_call(self()),
      Module = atom_to_list(Start),
      case Shown(Event, Module) of
        Said when is_tuple(Said) ->
          Config = #{template => [msg], single_line => false, depth => 20, chars_limit => 2000},
          All = case unicode:characters_to_binary(logger_formatter:format(Event#{msg := Said}, Config)) of
            Valid when is_binary(Valid) -> string:trim(Valid);
            _ -> <<"a line that is not valid Unicode">>
          end,
          End = case Module of "Elixir.Cluster." ++ _ -> "\n"; _ -> "\nLast message" end,
          Log ! {line, #{
            <<"atMs">> => Time / 1000, <<"sinceMs">> => Time / 1000, <<"count">> => 1, <<"area">> => <<>>,
            <<"level">> => case Level of notice -> <<"info">>; warning -> <<"warn">>; _ -> <<"error">> end,
            <<"message">> => hd(string:split(All, End))}};
        _ -> ok
      end
    end,
    Now = fun() -> erlang:monotonic_time(millisecond) end,
    Keep = fun Keep(Lines, EndMs) ->
      receive
        {line, Line} -> Keep(lists:sublist([Line | Lines], 50), EndMs);
        {lines, Asking, Ref} ->
          ets:insert(beamish_log, {lines, 0}),
          Asking ! {Ref, Lines},
          Keep(Lines, Now() + KeepMs)
      after max(0, EndMs - Now()) -> ok
      end
    end,
    spawn(fun() ->
      ${JOIN_KERNEL}
      true = try register(beamish_log, self()) catch error:_ -> exit(normal) end,
      ets:new(beamish_log, [named_table, public]),
      ets:insert(beamish_log, [{lines, 0}, {show, Show}]),
      logger:remove_handler(beamish_log),
      logger:add_handler(beamish_log, logger_std_h,
        #{level => notice, filter_default => stop, filters => [{beamish_log, {Filter, self()}}]}),
      process_flag(max_heap_size, #{size => 5000000, kill => true, error_logger => false}),
      Keep([], Now() + KeepMs),
      logger:remove_handler(beamish_log)
    end),
    ok`,
  pid: `${COMMON}
    [Name] = Args,
    case Find(Name) of P when is_pid(P) -> case is_process_alive(P) of true -> P; false -> undefined end; _ -> undefined end`,
  titles: `${COMMON}${ROWS}
    [Pids] = Args,
    Titles = maps:from_list([{P, case Name of undefined -> Actor; _ -> Name end}
      || #{<<"pid">> := P, <<"name">> := Name, <<"actor">> := Actor} <- Rows([Q || T <- Pids, Q <- [Find(T)], is_pid(Q)], true)]),
    [maps:get(T, Titles, undefined) || T <- Pids]`,
  names: `${COMMON}
    [All] = Args,
    [maps:merge(Place(P), #{<<"name">> => Text(N), <<"scope">> => <<"global">>})
      || N <- global:registered_names(), P <- [global:whereis_name(N)], is_pid(P)] ++
    [maps:merge(Place(P), #{<<"name">> => Text(N), <<"scope">> => <<"local">>})
      || N <- registered(), P <- [whereis(N)], is_pid(P), All orelse not IsOwn(P)]`,
  // Each scope has a process of Erlang's module `pg`, or since OTP 29 of `data_publisher`.
  groups: `${COMMON}
    Scopes = [N || N <- registered(), P <- [whereis(N)], is_pid(P), lists:member(proc_lib:translate_initial_call(P), [{pg, init, 1}, {data_publisher, init, 1}])],
    [#{<<"scope">> => Text(S), <<"group">> => Text(G), <<"members">> => [Place(P) || P <- pg:get_members(S, G)]}
      || S <- Scopes, G <- pg:which_groups(S)]`,
  // Reads a value in Elixir's syntax, without running code. Returns `undefined` if the text is no such value.
  elixirTerm: `
    [Text] = Args,
    Value = fun Value({'{}', _, Items}) -> list_to_tuple([Value(Item) || Item <- Items]);
                Value({'%{}', _, Pairs}) -> maps:from_list([Value(Pair) || Pair <- Pairs]);
                Value({'__aliases__', _, Parts}) -> 'Elixir.Module':concat(Parts);
                Value({'-', _, [Number]}) when is_number(Number) -> -Number;
                Value({Key, Item}) -> {Value(Key), Value(Item)};
                Value(Items) when is_list(Items) -> [Value(Item) || Item <- Items];
                Value(Item) when not is_tuple(Item) -> Item end,
    try {ok, Quoted} = 'Elixir.Code':string_to_quoted(Text), {ok, Value(Quoted)} catch error:_ -> undefined end`,
  stop: `init:stop()`,
  // A child without an id belongs to a dynamic supervisor, which cannot start it again on request.
  restart: `${COMMON}
    [Name] = Args,
    P = Find(Name),
    S = Parent(P),
    Problem = fun(X) -> #{<<"problem">> => Text(X)} end,
    case is_pid(S) andalso proc_lib:translate_initial_call(S) of
      {supervisor, _, _} ->
        case lists:keyfind(P, 2, supervisor:which_children(S)) of
          {Id, _, _, _} when Id =/= undefined ->
            case supervisor:get_childspec(S, Id) of
              {ok, #{restart := temporary}} -> Problem(temporary);
              _ ->
                supervisor:terminate_child(S, Id),
                case supervisor:restart_child(S, Id) of
                  {ok, New} -> #{<<"pid">> => Short(New)};
                  {ok, New, _} -> #{<<"pid">> => Short(New)};
                  {error, Reason} -> Problem(Reason)
                end
            end;
          _ -> Problem(dynamic)
        end;
      {'Elixir.DynamicSupervisor', _, _} -> Problem(dynamic);
      _ -> Problem(unsupervised)
    end`,
  // `Tracer` sends the messages of the traced process `P` to `Client`, a process of this program. `Tracer`
  // ends when one of the two ends, or when it cannot send the messages fast enough. Since OTP 27, each tracer
  // can have a session of its own. Before, a process can have only one tracer, and we do not replace it. Of
  // very long messages, only the length is sent.
  trace: `${COMMON}
    [Name, Client] = Args,
    P = Find(Name),
    Asking = self(),
    Tracer = spawn(fun() ->
      ${JOIN_KERNEL}
      Watched = monitor(process, P),
      monitor(process, Client),
      HasSessions = code:ensure_loaded(trace) =:= {module, trace},
      Session = HasSessions andalso trace:session_create(beamish, self(), []),
      Asking ! {self(), try
        case HasSessions of
          true -> trace:process(Session, P, true, [send, 'receive']);
          false -> erlang:trace(P, true, [send, 'receive'])
        end, ok
      catch _:Reason -> Reason end},
      Shown = fun(Message) ->
        case erlang:external_size(Message) of
          Size when Size > 1000000 -> {'a message that is too long to show', Size, bytes};
          _ -> Message
        end
      end,
      (fun Loop() ->
        case process_info(self(), message_queue_len) of
          {_, Length} when Length > 10000 -> Client ! {overload};
          _ ->
            receive
              {trace, _, 'receive', Message} -> Client ! {in, Shown(Message)}, Loop();
              {trace, _, send, Message, To} -> Client ! {out, Shown(Message), To}, Loop();
              {'DOWN', Watched, _, _, _} -> Client ! {ended};
              {'DOWN', _, _, _, _} -> ok;
              _ -> Loop()
            end
        end
      end)(),
      HasSessions andalso trace:session_destroy(Session)
    end),
    receive {Tracer, Result} -> Result after 5000 -> timeout end`,
} as const;

export class Evaluator {
  readonly #node: Node;
  readonly #options: { readonly timeout: number };
  /** The parsed form of each code. All releases of Erlang can run it, so only the first node has to parse. */
  readonly #parsed = new Map<string, unknown>();

  constructor(node: Node, timeoutMs: number) {
    this.#node = node;
    this.#options = { timeout: timeoutMs };
  }

  /** @param args - the value of the variable `Args` */
  async run(peer: string, code: string, args: readonly unknown[]): Promise<unknown> {
    const expressions = this.#parsed.get(code) ?? (await this.#parse(peer, code));
    this.#parsed.set(code, expressions);
    return await this.#call(peer, 'erl_eval', 'exprs', expressions, [tuple(atom('Args'), args)]);
  }

  /** Reads a value in Erlang syntax. The text cannot run code. */
  async term(peer: string, text: string): Promise<unknown> {
    return await this.#call(peer, 'erl_parse', 'parse_term', await this.#tokens(peer, `${text}.`));
  }

  async #parse(peer: string, code: string): Promise<unknown> {
    // The code runs in a function, because otherwise the answer would also contain its variables.
    const tokens = await this.#tokens(peer, `(fun() -> ${code} end)().`);
    return await this.#call(peer, 'erl_parse', 'parse_exprs', tokens);
  }

  #tokens(peer: string, source: string): Promise<unknown> {
    return this.#call(peer, 'erl_scan', 'string', charlist(source));
  }

  /**
   * Calls a function that answers `{ok, Result}` or `{value, Result}`, and returns the result. The answer may
   * have more elements.
   */
  async #call(peer: string, module: string, fn: string, ...args: unknown[]): Promise<unknown> {
    const answer = await this.#node.rpc(peer, module, fn, args, this.#options);
    if (answer instanceof Tuple && answer.at(0) !== atom('error')) return answer.at(1);
    throw new Error(`${peer} cannot run ${module}:${fn}: ${String(answer)}`);
  }
}
