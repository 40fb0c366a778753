%% The peer of the cases message.* and request.*: an echo between two nodes of Erlang/OTP.
-module(echo).
-export([main/1, start/0, send/3, ask/3, init/1, handle_call/3]).

%% Prints the number of round trips, and the clock ticks of processor time that the echoing node has used for them.
%% The nodes meet at Port, so they need no port mapper.
main([Way, Port, OnTheirWay, Milliseconds]) ->
    {Server, Node} = start_node(server, Port, []),
    {Client, _} = start_node(client, Port, ["-dist_listen", "false"]),
    peer:call(Server, echo, start, []),
    Work = [Node, list_to_integer(OnTheirWay), list_to_integer(Milliseconds)],
    Before = ticks(Server),
    Count = peer:call(Client, echo, list_to_atom(Way), Work, infinity),
    io:format("~p ~p~n", [Count, ticks(Server) - Before]),
    halt().

start_node(Name, Port, More) ->
    Arguments = ["-start_epmd", "false", "-erl_epmd_port", Port, "-setcookie", Port,
                 "-kernel", "inet_dist_use_interface", "{127,0,0,1}" | More],
    {ok, Peer, Node} = peer:start_link(#{name => Name, host => "127.0.0.1", longnames => true,
                                         connection => standard_io, args => Arguments}),
    {Peer, Node}.

ticks(Peer) ->
    {ok, Stat} = file:read_file("/proc/" ++ peer:call(Peer, os, getpid, []) ++ "/stat"),
    lists:sum([binary_to_integer(Time) || Time <- lists:sublist(string:lexemes(Stat, " "), 14, 2)]).

start() ->
    register(echo, spawn(fun echo/0)),
    gen_server:start({local, repeater}, echo, [], []).

init(State) -> {ok, State}.

handle_call(Text, _From, State) -> {reply, Text, State}.

echo() ->
    receive {From, Text} -> From ! Text end,
    echo().

send(Node, OnTheirWay, Milliseconds) ->
    pong = net_adm:ping(Node),
    Text = binary:copy(<<"x">>, 100),
    erlang:send_after(Milliseconds, self(), stop),
    [{echo, Node} ! {self(), Text} || _ <- lists:seq(1, OnTheirWay)],
    count(Node, Text, 0).

count(Node, Text, Count) ->
    receive
        stop -> Count;
        Text -> {echo, Node} ! {self(), Text}, count(Node, Text, Count + 1)
    end.

%% A call blocks its process, so each request on its way has a process.
ask(Node, OnTheirWay, Milliseconds) ->
    pong = net_adm:ping(Node),
    Text = binary:copy(<<"x">>, 100),
    Count = counters:new(1, [write_concurrency]),
    [spawn(fun() -> call(Node, Text, Count) end) || _ <- lists:seq(1, OnTheirWay)],
    timer:sleep(Milliseconds),
    counters:get(Count, 1).

call(Node, Text, Count) ->
    Text = gen_server:call({repeater, Node}, Text),
    counters:add(Count, 1, 1),
    call(Node, Text, Count).
