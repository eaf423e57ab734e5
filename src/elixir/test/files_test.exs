defmodule Beamish.FilesTest do
  use ExUnit.Case, async: true
  alias Beamish.Files

  test "only files that JavaScript may have loaded count as changed" do
    dir = Path.join(System.tmp_dir!(), "beamish-files-#{System.pid()}")
    on_exit(fn -> File.rm_rf!(dir) end)

    write = fn name, text ->
      file = Path.join(dir, name)
      File.mkdir_p!(Path.dirname(file))
      File.write!(file, text)
    end

    write.("js/page.mjs", "1")
    {known, 2} = Files.read(dir)

    for name <- ["db/dev.sqlite3-wal", "static/uploads/a.png", "static/app.css"], text <- ["1", "2"] do
      write.(name, text)
      assert {^known, _} = Files.read(dir, known)
    end

    write.("js/page.mjs", "2")
    assert {changed, 8} = Files.read(dir, known)
    assert changed != known
  end
end
