import { createAdapter } from '@socket.io/postgres-adapter';
import { Server } from 'socket.io';

export function serveChat(pool) {
  pool.on('error', (error) => console.error(error.message));
  const io = new Server({ adapter: createAdapter(pool) });
  io.on('connection', (socket) => {
    socket.on('say', (text) => io.emit('said', text));
  });
  io.listen(Number(process.env.PORT));
}
