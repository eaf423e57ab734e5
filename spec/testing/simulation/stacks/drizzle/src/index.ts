import { drizzle } from 'drizzle-orm/node-postgres';
import { migrate } from 'drizzle-orm/node-postgres/migrator';
import express from 'express';
import { notes } from './schema';

const db = drizzle(process.env.DATABASE_URL!);
db.$client.on('error', (error) => console.error(error.message));
await migrate(db, { migrationsFolder: './drizzle' });

const app = express();
app.use(express.json());

app.post('/notes', async (request, response) => {
  const [note] = await db.insert(notes).values({ title: request.body.title }).returning();
  response.status(201).json(note);
});

app.get('/notes', async (_request, response) => {
  response.json(await db.select().from(notes).orderBy(notes.id));
});

app.listen(process.env.PORT);
