import { PrismaPg } from '@prisma/adapter-pg';
import express from 'express';
import { PrismaClient } from '../generated/prisma/client';

const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: process.env.DATABASE_URL }) });

const app = express();
app.use(express.json());

app.post('/notes', async (request, response) => {
  response.status(201).json(await prisma.note.create({ data: { title: request.body.title } }));
});

app.get('/notes', async (_request, response) => {
  response.json(await prisma.note.findMany({ orderBy: { id: 'asc' } }));
});

app.listen(process.env.PORT);
