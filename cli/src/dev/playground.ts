// Connects the console address in console/ with the cluster of `quorate dev`: its nodes, the faults of faults.ts, and
// the demo load in demo/. The demo load is imported when it is first switched on.

import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readAccessSync } from '@quorate/node/storage/folder/access-file'
import type { PlaygroundAction } from '@quorate/protocol/private'
import { targetOf } from '../common/target.ts'
import type { Playground } from './console/playground-routes.ts'
import type { ConsoleNode } from './console/routing.ts'
import { type ConsoleServer, openConsoleServer } from './console/server.ts'
import type { DevData } from './data.ts'
import type { DemoLoad } from './demo/load.ts'
import { unusedLoad } from './demo/names.ts'
import type { DevFaults } from './faults.ts'
import { ownerTarget } from './owner.ts'
import type { DevNode } from './processes.ts'

export interface DevConsole extends Omit<ConsoleServer, 'close'> {
  /** Closes the address, and ends the demo load. */
  close(): Promise<void>
}

/**
 * Opens the console address, on a free port if `port` is taken. If even that fails, prints a warning and returns
 * undefined, because the cluster is still useful without it.
 */
export async function openDevConsole(
  data: DevData,
  nodes: readonly DevNode[],
  faults: DevFaults,
  port: number,
): Promise<DevConsole | undefined> {
  const playground = new DevPlayground(data, nodes, faults)
  // A node that is down does not hold its ports, but it needs them when it is restarted.
  const isOfNode = nodes.some(({ address, http }) => [address, http].includes(`127.0.0.1:${port}`))
  try {
    const ca = data.isSecure ? (await targetOf(ownerTarget(data.folder, nodes))).ca : undefined
    const server = await openConsoleServer(playground, isOfNode ? 0 : port, ca)
    const close = (): Promise<void> => {
      server.close()
      return playground.close()
    }
    return { ...server, close }
  } catch (error) {
    process.stderr.write(`the console address cannot be opened: ${(error as Error).message}\n`)
    return undefined
  }
}

class DevPlayground implements Playground {
  readonly #data: DevData
  readonly #nodes: readonly DevNode[]
  readonly #faults: DevFaults
  readonly #disk = createNodeDisk()
  #load: DemoLoad | undefined
  #isClosed = false

  constructor(data: DevData, nodes: readonly DevNode[], faults: DevFaults) {
    this.#data = data
    this.#nodes = nodes
    this.#faults = faults
  }

  async nodes(): Promise<ConsoleNode[]> {
    return (await this.#faults.status()).map(({ id, state, http }) => {
      const settled = state === 'down' ? 'stopped' : state
      const isStarting = this.#faults.isRestarting(id) && state !== 'frozen'
      return { id, state: isStarting ? 'starting' : settled, http: new URL(http).host }
    })
  }

  /** Reads the nodes' files, because an open cluster can be locked while `dev` runs, and no node may be running. */
  mayBeLocked(): boolean {
    const { isSecure, clusterId } = this.#data
    const isLocked = ({ data }: DevNode): boolean => {
      const table = readAccessSync(this.#disk, data, clusterId)
      return table === 'damaged' || (table !== 'missing' && table.locked)
    }
    return isSecure || this.#nodes.some(isLocked)
  }

  act(action: PlaygroundAction, id: string): Promise<string | undefined> {
    return new Promise((resolve, reject) => {
      // If a restart fails after it has answered, `dev` reports that in its terminal.
      this.#faults
        .apply(action, id, () => resolve(undefined))
        .then(({ result, message }) => resolve(result === 'refused' ? message : undefined), reject)
    })
  }

  loadState(): DemoLoad['state'] {
    return this.#load?.state ?? unusedLoad
  }

  async setLoad(isRunning: boolean): Promise<void> {
    const { DemoLoad } = await import('./demo/load.ts')
    if (this.#isClosed) return
    this.#load ??= new DemoLoad(ownerTarget(this.#data.folder, this.#nodes))
    this.#load.setRunning(isRunning)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await this.#load?.close()
  }
}
