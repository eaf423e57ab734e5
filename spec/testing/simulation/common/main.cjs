/** An ordinary service in CommonJS, which loads one module later. */
const { createServer } = require('node:http');
const { next } = require('./count.cjs');

createServer(async (_request, response) => {
  const { later } = await import(`./${'later'}.mjs`);
  response.end(JSON.stringify([next(), later(), require.main === module]));
}).listen(80);
