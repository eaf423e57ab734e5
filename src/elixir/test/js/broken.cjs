// Ends the process before it is ready, until a file exists. It first waits for the first frame, because
// Erlang reports no status for a process that ends before it was written to.
const { existsSync, readSync } = require('node:fs');

if (!existsSync(process.env.MENDED)) {
  readSync(3, Buffer.alloc(1));
  process.exit(1);
}
