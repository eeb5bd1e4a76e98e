// Finds the table of a store in PostgreSQL, or makes it, and says which database that is. Looking comes
// first, so a role that may not create tables works with one that a migration has made.
import { codeOf } from '../store-errors.ts'
import { columns, otherTable } from '../table.ts'
import type { Connection } from './connection.ts'

export interface FoundTable {
  /** Quoted and with its schema: the work may change the search path. */
  readonly name: string
  /** Nothing that a dump contains: a restored copy must not answer for the original. */
  readonly id: string
}

const lookUp = `
  select format('%s.%I', relnamespace::regnamespace, relname) as name,
    format('postgres/%s/%s/%s',
      (select system_identifier from pg_control_system()),
      (select oid from pg_database where datname = current_database()),
      oid) as id
  from pg_class where oid = to_regclass($1)`

/** What the slower of two that make a table hears. */
const madeByAnother: readonly string[] = ['23505', '42P07', '42710']
const unknownColumn = '42703'

export async function findTable(connection: Connection, name: string): Promise<FoundTable> {
  const quoted = `"${name.replace('.', '"."')}"`
  const look = async (): Promise<FoundTable | undefined> =>
    (await connection.query<FoundTable>(lookUp, [quoted])).rows[0]
  const found =
    (await look()) ??
    (await connection.query(creation(quoted)).then(look, async (error: Error) => {
      const made = madeByAnother.includes(codeOf(error?.cause)) ? await look() : undefined
      return made ?? Promise.reject(error)
    }))
  await connection.query(`select ${columns} from ${quoted} limit 0`).catch((error: Error) => {
    throw codeOf(error?.cause) === unknownColumn ? otherTable(name, error.cause) : error
  })
  return found!
}

function creation(table: string): string {
  return `
    create table ${table} (
      key text collate "C" primary key,
      signature text not null,
      result text,
      created_at timestamptz not null,
      expires_at timestamptz
    );
    create index on ${table} (expires_at) where expires_at is not null`
}
