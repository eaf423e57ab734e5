// Ends the process soon after it is ready. The time counts from when the program has been loaded and listens
// for errors, because loading takes long on a busy machine.
process.on('newListener', (event) => {
  if (event === 'uncaughtException') setTimeout(process.exit, 500, 1);
});
