import { sql } from 'drizzle-orm';
import { drizzle } from 'drizzle-orm/node-postgres';
import { integer, pgTable, text } from 'drizzle-orm/pg-core';
import { pool } from './pool.mts';
import { db, Order } from './shop.mts';

const orders = pgTable('orders', { id: text().primaryKey(), cents: integer().notNull() });
const shop = drizzle(pool);

export const checkout = (id: string, cents: number) =>
  shop.transaction(async (tx) => {
    const { values } = db.send(Order(id)).start(cents);
    await tx.execute(sql`SELECT beamish.send${values}`);
    await tx.insert(orders).values({ id, cents });
  });
