// Completes the fragments of docs/guides/orms.md to one module for each ORM, all with the same exports. They are
// text, because their libraries are not installed when the repository's own types are checked.
import type { Client, DatabaseStore, Topic } from '@quorate/client'
import type { Pool } from 'pg'
import { block } from '../page-blocks.ts'
import { ormsPage } from './project.ts'

export interface OrmModule {
  readonly pool: Pool
  readonly store: DatabaseStore<unknown>
  /** Starts the guide's consumer. */
  bill(client: Client, orders: Topic<{ id: string; cents: number }>): Promise<void>
  /** Inserts an invoice. */
  insert(tx: unknown, orderId: string): Promise<unknown>
  nested(tx: unknown, work: (tx: unknown) => Promise<unknown>): Promise<unknown>
  /** Runs a query through the application's main ORM object. */
  outside(): Promise<unknown>
  /** Inserts an invoice through the application's main ORM object. */
  bypass(orderId: string): Promise<unknown>
  /** Returns a store on `pool` whose ORM asks for serializable transactions. */
  serializable(pool: Pool): Promise<DatabaseStore<unknown>>
}

function sharedExports(handlerWords: string, insert: string, transaction: string): string {
  return `
    import type { Client, DatabaseStore, Topic } from 'quorate'
    type Tx = typeof store extends DatabaseStore<infer Inferred> ? Inferred : never
    const table = 'quorate_store.once'
    export async function bill(client: Client, orders: Topic<{ id: string; cents: number }>) {
      ${block(ormsPage, handlerWords)}
    }
    export const insert = (tx: Tx, orderId: string) => ${insert}
    // @ts-expect-error
    export const mistyped = (tx: Tx, orderId: boolean) => ${insert}
    export const nested = (tx: Tx, work: (tx: Tx) => Promise<unknown>) => tx.${transaction}(work)
    export { pool }`
}

const prisma7 = `
  import { PrismaPg } from '@prisma/adapter-pg'
  import type { Pool } from 'pg'
  import { postgresStore, runOnce } from 'quorate'
  import { pool, prisma, store } from './database.js'
  import { PrismaClient } from './generated/client.js'
  ${sharedExports('tx.invoice', 'tx.invoice.create({ data: { orderId, cents: 1 } })', '$transaction')}
  export { store }
  export const outside = () => prisma.$transaction((own) => own.order.count())
  export const bypass = (orderId: string) => insert(prisma, orderId)
  const storeWith = (pool: Pool, transactionOptions: object) =>
    postgresStore(pool, { table, orm: new PrismaClient({ adapter: new PrismaPg(pool), transactionOptions }) })
  export const serializable = async (pool: Pool) => storeWith(pool, { isolationLevel: 'Serializable' })
  export const impatient = storeWith(pool, { timeout: 1, maxWait: 1 })
  export const onOtherPool = (other: Pool) => postgresStore(other, { table, orm: prisma })
  export const batch = async (tx: Tx) => {
    const [first] = await tx.$transaction([insert(tx, 'a'), insert(tx, 'b')])
    await nested(tx, (inner) => inner.$transaction([insert(inner, 'from ' + first.orderId)]))
  }
  export function extended(): Promise<string> {
    const orm = prisma.$extends({ model: { invoice: { currency: () => 'EUR' } } })
    const call = { operation: 'extended', caller: null, input: 1 }
    return runOnce(postgresStore(pool, { table, orm }), call, (tx) => tx.invoice.currency())
  }`

const prisma8 = `
  import { defineContract, postgres15, postgresDriver } from '@prisma/orm-postgres/contract-builder'
  import { Pool } from 'pg'
  const pool = new Pool({ connectionString: process.env.DATABASE_URL }).on('error', () => {})
  const contract = defineContract(
    { requiredCapabilities: [...postgres15, ...postgresDriver] },
    ({ field, model, type }) => ({ models: { Invoice: model('Invoice', {
      fields: { orderId: field.column(type.String()).id(), cents: field.column(type.Int()) },
    }) } }),
  )
  ${block(ormsPage, 'orm-postgres/runtime')}
  ${sharedExports('tx.orm', 'tx.orm.public.Invoice.create({ orderId, cents: 1 })', 'transaction')}
  const db = postgres({ contract, pg: pool, verifyContractSignature: false })
  export const outside = () => db.orm.public.Invoice.first()
  export const bypass = (orderId: string) => db.orm.public.Invoice.create({ orderId, cents: 1 })
  export const serializable = async (pool: Pool) => postgresStore(pool, {
    table,
    orm: (pg) => postgres({
      contract, pg, verifyContractSignature: false, transactionOptions: { isolationLevel: 'Serializable' },
    }),
  })
  export async function prepared(tx: Tx, column: 'orderId' | 'cents') {
    const statement = await db.prepare({}, () => db.orm.public.Invoice.select(column).prepared.all())
    await statement.query(tx, {})
  }`

const typeorm = `
  import type { Pool } from 'pg'
  import { Column, DataSource, Entity, JoinColumn, ManyToOne, PrimaryColumn } from 'typeorm'
  @Entity('Order')
  class Order {
    @PrimaryColumn('text') id!: string
    @Column() customer!: string
    @Column() cents!: number
  }
  @Entity('Invoice')
  class Invoice {
    @PrimaryColumn('text') orderId!: string
    @Column() cents!: number
    @ManyToOne(() => Order, { lazy: true, createForeignKeyConstraints: false })
    @JoinColumn({ name: 'orderId' })
    order!: Promise<Order>
  }
  const options = { type: 'postgres' as const, url: process.env.DATABASE_URL, entities: [Invoice, Order] }
  export const dataSource = new DataSource(options)
  ${block(ormsPage, 'PostgresDriver')}
  ${sharedExports('tx.insert', 'tx.getRepository(Invoice).save({ orderId, cents: 1 })', 'transaction')}
  export const outside = () => dataSource.manager.count(Invoice)
  export const bypass = (orderId: string) => insert(dataSource.manager, orderId)
  export const find = (tx: Tx, orderId: string) => tx.findOneByOrFail(Invoice, { orderId })
  export async function serializable(pool: Pool) {
    const orm = await new DataSource({ ...options, isolationLevel: 'SERIALIZABLE' }).initialize()
    await (orm.driver as PostgresDriver).master.end()
    return postgresStore(pool, { table, orm })
  }
  export const uninitialized = postgresStore(pool, { table, orm: new DataSource(options) })`

/** The exports of the compiled `src/all.ts`. */
export interface OrmModules {
  readonly quorate: typeof import('@quorate/client')
  readonly Pool: typeof Pool
  readonly prisma7: OrmModule & {
    readonly impatient: DatabaseStore<unknown>
    onOtherPool(pool: Pool): DatabaseStore<unknown>
    batch(tx: unknown): Promise<unknown>
    extended(): Promise<string>
  }
  readonly prisma8: OrmModule & { prepared(tx: unknown, column: string): Promise<void> }
  readonly typeorm: OrmModule & {
    readonly uninitialized: DatabaseStore<unknown>
    readonly dataSource: { readonly subscribers: object[]; synchronize(): Promise<void> }
    find(tx: unknown, orderId: string): Promise<{ readonly order: Promise<unknown> }>
  }
  httpError(error: unknown): { status: number } | undefined
}

export const ormFiles: Readonly<Record<string, string>> = {
  'src/prisma7.ts': prisma7,
  'src/prisma8.ts': prisma8,
  'src/typeorm.ts': typeorm,
  'src/all.ts': `
    export { Pool } from 'pg'
    export * as quorate from 'quorate'
    export * as prisma7 from './prisma7.js'
    export * as prisma8 from './prisma8.js'
    export * as typeorm from './typeorm.js'
    export { httpError } from './http-errors.js'`,
  // Requiring this file makes Node load the project, where an import would leave that to Vitest.
  'load.cjs': `module.exports = import('./dist/all.js')`,
}
