import { createAdapter } from '@socket.io/postgres-adapter';
import pg from 'pg';
import { Server } from 'socket.io';

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });
pool.on('error', (error) => console.error(error.message));

const io = new Server({ adapter: createAdapter(pool) });
io.on('connection', (socket) => {
  socket.on('say', (text) => io.emit('said', text));
});
io.listen(Number(process.env.PORT));
