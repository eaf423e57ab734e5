require('dotenv').config();
const bcrypt = require('bcrypt');
const express = require('express');
const { sequelize, User } = require('./models');

const rounds = Number(process.env.BCRYPT_ROUNDS);
if (!rounds) throw new Error('BCRYPT_ROUNDS is not set');

const app = express();
app.use(express.json());

app.post('/users', async (request, response) => {
  const { name, password } = request.body;
  const user = await User.create({ name, hash: await bcrypt.hash(password, rounds) });
  response.status(201).json({ id: user.id });
});

app.post('/login', async (request, response) => {
  const { name, password } = request.body;
  const user = await User.findOne({ where: { name } });
  if (user && (await bcrypt.compare(password, user.hash))) response.json({ name: user.name });
  else response.status(401).json({ error: 'wrong name or password' });
});

sequelize.sync().then(() => app.listen(process.env.PORT));
