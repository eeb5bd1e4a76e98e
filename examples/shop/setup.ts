// Creates the shop's tables and topics, unless they exist. It runs before the endpoint and the workers start.
import { connect } from '@quorate/client'
import { servers } from '../stage/story.ts'
import { database, query } from './database.ts'
import { orders, reports, timeouts } from './topics.ts'

for (const sql of [
  `create table if not exists shop_orders
    (id text primary key, customer text, product text, quantity integer, status text)`,
  'create table if not exists shop_stock (product text primary key, quantity integer)',
  `insert into shop_stock values ('tea', 1000), ('coffee', 1000) on conflict do nothing`,
]) {
  await query(database, sql)
}

await using client = await connect(servers)
for (const topic of [orders, timeouts, reports]) {
  await client.admin.declareTopic(topic)
}
