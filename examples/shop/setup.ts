// Creates the shop's tables and topics, unless they exist. It runs before the endpoint and the workers start.
import { connectToCluster } from './cluster.ts'
import { database, query } from './database.ts'
import { orders, reports, timeouts } from './topics.ts'

for (const sql of [
  `create table if not exists shop_orders
    (id text primary key, customer text, product text, quantity integer, status text)`,
  'create table if not exists shop_stock (product text primary key, quantity integer)',
  `insert into shop_stock values ('tea', 1000), ('coffee', 1000) on conflict do nothing`,
  `create table if not exists shop_history
    (order_id text, status text, at_ms bigint, primary key (order_id, status))`,
  'create index if not exists shop_history_at on shop_history (at_ms)',
  'create table if not exists shop_books (id integer primary key, owed_cents bigint, paid_cents bigint)',
  'insert into shop_books values (1, 0, 0) on conflict do nothing',
]) {
  await query(database, sql)
}

await using client = await connectToCluster()
for (const topic of [orders, timeouts, reports]) {
  await client.admin.declareTopic(topic)
}
