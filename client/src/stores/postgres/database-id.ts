// Computes the id of a PostgreSQL database. Producers with the same id form one producer group, which the
// cluster asks about their half messages.
//
//   postgres/<system identifier>/<oid of the database>/<oid of the table>/<random token>
//
// Everything before the token is called the location, and distinguishes a restored dump from its original. The
// token distinguishes servers that were cloned from one image before any producer used them. The first producer
// generates it and stores it in the row with the empty key. A standby has the location and the token of its
// primary, so the id survives a failover.
import type { StoreCaller } from '../caller.ts'
import { aborted } from '../store-errors.ts'
import { storeLimits } from '../store-limits.ts'
import { columns } from '../table.ts'
import type { PostgresConnection } from './connection.ts'

function location(tableOid: string): string {
  return `format('postgres/%s/%s/%s',
    (select system_identifier from pg_control_system()),
    (select oid from pg_database where datname = current_database()),
    ${tableOid})`
}

/**
 * Returns a query for the database id. It finds no row if the random token has not been stored yet, or was
 * copied from another database or table, for example by restoring a dump.
 */
export function idQuery(table: string): string {
  return `select signature || '/' || result as id from ${table}
    where key = '' and signature = ${location('tableoid')}`
}

export async function readId(
  connection: PostgresConnection,
  table: string,
): Promise<string | undefined> {
  return (await connection.query<{ id: string }>(idQuery(table))).rows[0]?.id
}

/**
 * Returns the database id, and generates its random token if there is none. Concurrent callers all get the
 * token that was stored first.
 */
export async function findId(connection: PostgresConnection, table: string): Promise<string> {
  await connection.begin(storeLimits.answerMs, 'read committed')
  const known = await readId(connection, table)
  if (known !== undefined) return known
  // The date in the future protects the row from cleanup jobs that delete rows by age.
  const draw = `insert into ${table} as kept (${columns})
    values ('', ${location('$1::regclass::oid')}, $2, '9999-01-01', null)
    on conflict (key) do update set signature = excluded.signature, result = excluded.result
    where kept.signature <> excluded.signature`
  await connection.query(draw, [table, drawToken(connection.caller)])
  const id = await readId(connection, table)
  const isCommitted = await connection.commit().catch((error: unknown) => {
    throw aborted('PostgreSQL', error)
  })
  if (id === undefined || !isCommitted) throw aborted('PostgreSQL did not store the database id')
  return id
}

/** Returns 128 random bits in the layout of a UUID, which `formerIdOf` expects. In a simulation they follow the seed. */
function drawToken({ random }: StoreCaller): string {
  const digit = (): string => random.integer('store/id', 16).toString(16)
  return [8, 4, 4, 4, 12].map((length) => Array.from({ length }, digit).join('')).join('-')
}

/**
 * Returns the database id that clients of version 0.2.0 use for the same table, which is `id` without its
 * random token. Returns undefined if `id` is not a PostgreSQL id with a token.
 */
export function formerIdOf(id: string): string | undefined {
  return /^(postgres\/-?\d+\/\d+\/\d+)\/[\da-f-]{36}$/.exec(id)?.[1]
}
