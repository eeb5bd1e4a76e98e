// Asks a node process how much memory it uses. tell-memory.ts answers.
import { existsSync, readFileSync, rmSync } from 'node:fs'
import { type LocalNode, waitUntil } from 'quorate/laboratory'

/** What is left in use after a collection of all garbage. */
export interface MemoryInUse {
  readonly heapUsed: number
  /** Buffers, most of them records in the cache. */
  readonly external: number
}

/** For node processes whose memory is asked for. */
export const memoryArguments: readonly string[] = [
  '--expose-gc',
  '--import',
  new URL('./tell-memory.ts', import.meta.url).href,
]

export async function memoryInUse(node: LocalNode): Promise<MemoryInUse> {
  const file = `${node.data}.memory`
  rmSync(file, { force: true })
  node.signal('SIGUSR2')
  await waitUntil(`${node.id} tells its memory`, () => existsSync(file))
  return JSON.parse(readFileSync(file, 'utf8')) as MemoryInUse
}
