defmodule Beamish.Files do
  @moduledoc false
  # Notices changes of the JavaScript files, for development.

  # We read the times of files in whole seconds. A file that has just changed may change again in the same second, so for files that are
  # younger than this, we compare the content, too.
  @young_s 2

  # Code, and the templates and data that it often reads at its start. Other files do not count, because the folder may also have databases,
  # uploads or logs, which change often.
  @loaded ~w(.js .mjs .cjs .jsx .ts .mts .cts .tsx .vue .svelte .node .wasm .json .yml .yaml .toml .xml .graphql) ++
            ~w(.html .ejs .hbs .liquid .mjml .mustache .pug .md .mdx .txt)

  @doc """
  Reads the state of all files in a folder that JavaScript may have loaded, except for hidden files and installed packages. Returns it with
  the number of all files.

  `known` is the state that the previous call has returned. If no file has changed since then, the new state equals it.
  """
  def read(dir, known \\ %{}), do: add(dir, {%{}, 0}, known, System.os_time(:second))

  defp add(dir, read, known, now) do
    for name <- list(dir), name != "node_modules", not String.starts_with?(name, "."), reduce: read do
      {files, count} ->
        path = dir <> "/" <> name

        # Without `:raw`, Erlang would ask another process to read this, which takes much longer.
        case :file.read_file_info(path, [:raw, time: :posix]) do
          {:ok, info} when elem(info, 2) == :directory ->
            add(path, {files, count + 1}, known, now)

          {:ok, info} ->
            if Path.extname(name) in @loaded,
              do: {Map.put(files, path, state(path, File.Stat.from_record(info), known[path], now)), count + 1},
              else: {files, count + 1}

          # The file was removed after `list` had found it.
          _ ->
            {files, count}
        end
    end
  end

  defp state(path, %{mtime: time, size: size, inode: inode}, known, now) do
    case known do
      {^time, ^size, ^inode, _} when time + @young_s < now -> known
      _ -> {time, size, inode, with({:ok, content} <- File.read(path), do: :erlang.md5(content))}
    end
  end

  defp list(dir) do
    case File.ls(dir) do
      {:ok, names} -> names
      _ -> []
    end
  end
end
