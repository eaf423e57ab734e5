/**
 * Names that all nodes of a cluster share: `global/` gives one process a name, and `groups/` gives a name to
 * a list of processes. Both speak the protocols of Erlang/OTP, so Erlang and Elixir nodes take part.
 */
export {};
