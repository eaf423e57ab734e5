defmodule Beamish.ReplyError do
  @moduledoc """
  A `ReplyError` that a method, a task or middleware has thrown. `Beamish.Entity` returns it with the option `errors: :struct`.

    * `code` - says which refusal this is, such as `"SOLD_OUT"`. An error that was given no code has `"ReplyError"`
    * `message` - the message of the error
    * `data` - the `data` of the error, or `nil`
  """
  defexception [:code, :message, :data]

  @type t :: %__MODULE__{code: String.t(), message: String.t(), data: term}

  @doc false
  # Converts the `codedReply` of `src/core/process/reasons.ts`, and returns any other term unchanged.
  def from_reply({:"$beamish:reply_error", code, message, data}),
    do: {:error, %__MODULE__{code: code, message: message, data: if(data != :undefined, do: data)}}

  def from_reply(other), do: other

  @doc false
  # Returns the function that converts the reason with which a stream ends, if the option `:errors` asks for that.
  def converter(errors), do: if(errors == :struct, do: &from_reply/1)
end
