// A process that runs the client of a release. released-client.ts starts it with the folder of that
// release and the way to reach a cluster. It calls the methods of client-operations.ts that arrive over
// its IPC channel, and answers with their results.
import { inspect } from 'node:util'
import { connect as connectNats } from '@nats-io/transport-node'
import { ClientOperations, type Laboratory } from './client-operations.ts'
import { entriesOf } from './exported-names.ts'
import type { ClientLibrary } from './work/work.ts'

export interface WayIn {
  /** The credentials file for a locked cluster. */
  readonly credentials?: string
  /** True if the servers are NATS servers, over which the client reaches the cluster. */
  readonly isFabric?: boolean
}

export interface ClientCall {
  readonly id: number
  readonly method: keyof ClientOperations
  readonly args: readonly unknown[]
}

/** The answer with id 0 says that the client is connected. */
export type ClientAnswer =
  { readonly id: number; readonly value: unknown } | { readonly id: number; readonly error: string }

const [folder = '', wayIn = '', ...servers] = process.argv.slice(2)
const { isFabric, ...login } = JSON.parse(wayIn) as WayIn
const entries = entriesOf(folder)
const library = (await import(entries.get('@quorate/client')!)) as ClientLibrary
const laboratory = (await import(entries.get('quorate/laboratory')!)) as Laboratory
const client = isFabric
  ? await library.connect(await connectNats({ servers }), login)
  : await library.connect(servers, login)
const operations = new ClientOperations(library, laboratory, client)

async function answerTo({ id, method, args }: ClientCall): Promise<ClientAnswer> {
  try {
    return { id, value: await Reflect.apply(operations[method], operations, args) }
  } catch (error) {
    return { id, error: inspect(error) }
  }
}

process.on('message', async (call: ClientCall) => process.send!(await answerTo(call)))
process.on('disconnect', () => process.exit())
process.send!({ id: 0, value: undefined } satisfies ClientAnswer)
