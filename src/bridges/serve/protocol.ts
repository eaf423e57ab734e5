/**
 * The frames that this program and the Elixir package (`src/elixir/lib/beamish/frame.ex`) exchange over two
 * pipes. A frame has four bytes of length and then: its kind (1 byte), the length of the reference (1 byte),
 * the reference, and terms in the external term format.
 *
 * The reference says which call a frame belongs to. Elixir chooses it, and gets it back unchanged.
 */

/** Frames from Elixir. */
export const From = {
  /** `{Dir, Files}`: the first frame. The user's folder of modules, and the files to load before any call. */
  CONFIG: 0,
  /**
   * `{Function, Flags, Caller, Trace}` and the list of arguments: a call. `Function` is the file, a zero
   * byte, and the path to the function in the module, such as `math.add`. `Caller` is a pid. `Trace` is
   * present only if the caller uses OpenTelemetry. It names the caller's span, in lines like HTTP headers.
   * The arguments are a term of their own, so that arguments that cannot be read fail only their own call.
   */
  CALL: 1,
  /** The caller does not wait any more. */
  CANCEL: 2,
  /** `Number`: the reader of a stream accepts that many more chunks. */
  MORE: 3,
  /** `{Id, Ok}` and the value: the answer to a call from JavaScript to Elixir. */
  ANSWER: 4,
  /** `Number`: checks whether this program still answers. It sends the same number back (`PONG`). */
  PING: 5,
  /** `File`: load this module now, because another Node.js process has loaded it for a call. */
  LOAD: 6,
} as const;

/** Frames to Elixir. */
export const To = {
  READY: 0,
  /** The result of a call. For a stream, it only marks the end. */
  RESULT: 1,
  /** `{Name, Message, Stack}`. */
  ERROR: 2,
  CHUNK: 3,
  /** `{Level, Text}`: output for the log. */
  LOG: 4,
  /**
   * `{Id, Module, Function, Args, Caller}`: JavaScript calls Elixir. `Caller` is the running call's, or nil.
   */
  REQUEST: 5,
  PONG: 6,
  /**
   * A call still runs a second after its abort. Elixir gets no answer, and no longer counts it as running.
   */
  ABANDONED: 7,
  /** `File`: a module was loaded a moment ago. Elixir then lets other processes load it. */
  LOADED: 8,
  /**
   * A call has taken more than a second. If its caller ended in the first milliseconds, before Elixir watched
   * it, Elixir now cancels the call.
   */
  LONG: 9,
  /**
   * An uncaught error. This program needs a successor. Elixir sends it no new calls, and ends it after its
   * running calls.
   */
  FAILED: 10,
  /** `Boolean`: whether modules are being loaded, which may block this program for long. */
  LOADING: 11,
} as const;

export const Flag = {
  /** Values are Erlang terms, not JSON. */
  TERMS: 1,
  /** The caller reads the result in parts. */
  STREAM: 2,
  /** The caller does not wait for the result. An error goes to the log. */
  CAST: 4,
} as const;
