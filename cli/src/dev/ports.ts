// Chooses the loopback ports for the nodes of a local cluster: the requested ones, or free ones.
import net from 'node:net'
import { freePorts } from '@quorate/node/mesh/free-ports.io'
import { QuorateError } from '@quorate/protocol'
import { wholeNumber } from '../common/arguments.ts'
import { UsageError } from '../common/errors.ts'

export interface PortOption {
  readonly flag: string
  /** The first of a range of consecutive ports, or 0 for any free ports. */
  readonly text: string
}

/** Returns `count` ports for each option. Throws QUORATE_PORT_IN_USE if a requested port is taken. */
export async function choosePorts(
  options: readonly PortOption[],
  count: number,
): Promise<number[][]> {
  const wanted = options.map(({ flag, text }) => {
    const first = wholeNumber(flag, text, 0, 65_536 - count)
    return first === 0 ? undefined : Array.from({ length: count }, (_, index) => first + index)
  })
  const all = wanted.flatMap((ports) => ports ?? [])
  const isShared = (port: number): boolean => all.indexOf(port) !== all.lastIndexOf(port)
  const overlapping = options.filter((_option, index) => wanted[index]?.some(isShared))
  if (overlapping.length > 0) {
    const flags = overlapping.map(({ flag, text }) => `${flag} ${text}`).join(' and ')
    const need = count === 1 ? 'needs its own port' : `takes ${count} consecutive ports`
    throw new UsageError(`${flags} overlap: each ${need}`)
  }
  for (const [index, ports] of wanted.entries()) await check(options[index]!, ports ?? [])
  const free = await freePorts(wanted.filter((ports) => ports === undefined).length * count)
  return wanted.map((ports) => ports ?? free.splice(0, count))
}

async function check({ flag, text }: PortOption, ports: readonly number[]): Promise<void> {
  for (const port of ports) {
    const server = await listen(port)
    if (server instanceof net.Server) await close(server)
    else if (server.code === 'EADDRINUSE') {
      throw new QuorateError('QUORATE_PORT_IN_USE', `127.0.0.1:${port} (${flag} ${text})`)
    } else {
      const detail = `${flag} ${text}: cannot listen on port ${port}`
      throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail, { cause: server })
    }
  }
}

function listen(port: number): Promise<net.Server | NodeJS.ErrnoException> {
  return new Promise((resolve) => {
    const server = net.createServer()
    server.once('error', resolve)
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}

function close(server: net.Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}
