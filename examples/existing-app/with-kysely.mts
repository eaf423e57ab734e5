import { CompiledQuery, Kysely, PostgresDialect } from 'kysely';
import { pool } from './pool.mts';
import { db, Order } from './shop.mts';

const shop = new Kysely<{ orders: { id: string; cents: number } }>({
  dialect: new PostgresDialect({ pool }),
});

export const checkout = (id: string, cents: number) =>
  shop.transaction().execute(async (tx) => {
    const { text, values } = db.send(Order(id)).start(cents);
    await tx.executeQuery(CompiledQuery.raw(text, values));
    await tx.insertInto('orders').values({ id, cents }).execute();
  });
