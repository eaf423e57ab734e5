import { promisify } from 'node:util';
import grpc from '@grpc/grpc-js';
import express from 'express';
import { Greeter } from './greeter.js';

const greeter = new Greeter(process.env.GREETER, grpc.credentials.createInsecure());
const greet = promisify(greeter.greet).bind(greeter);

const app = express();

app.get('/greetings/:name', async ({ params }, response) => {
  const options = { deadline: Date.now() + 5_000 };
  const { text } = await greet(params, options);
  const letters = await greeter.spell(params, options).toArray();
  response.json({ text, letters: letters.map((letter) => letter.text) });
});

app.listen(process.env.PORT);
