import pg from 'pg';
import { serveChat } from './chat.js';

serveChat(new pg.Pool({ connectionString: process.env.DATABASE_URL }));
