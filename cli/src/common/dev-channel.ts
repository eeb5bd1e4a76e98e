// The messages between `quorate dev` and a node that it started, over the IPC channel of that child
// process. They turn the node's isolation on and off. Other parents, such as process managers, open
// an IPC channel too, so a node listens only if its environment names its parent as `dev`. Every
// other node uses the plain TCP network, which cannot be isolated.
import type { ChildProcess } from 'node:child_process'
import type { Network } from '@quorate/node/mesh/network'

/**
 * The environment variable with the pid of the `dev` that started this node. It is internal, so it has no
 * QUORATE_ prefix.
 */
const parentVariable = 'DEV_CLUSTER_PARENT_PID'

/**
 * The environment in which `dev` starts a node. It lacks the variables of a fabric and of the client port, because a
 * shell that has them for other purposes must not expose a local cluster there.
 */
export function devNodeEnvironment(): NodeJS.ProcessEnv {
  const kept = Object.entries(process.env).filter(
    ([name]) => !/^QUORATE_(?:FABRIC|LISTEN)/.test(name),
  )
  return { ...Object.fromEntries(kept), [parentVariable]: String(process.pid) }
}

/**
 * Returns a network that the parent `dev` process can isolate through IPC messages. Returns undefined unless
 * `dev` started this process.
 */
export async function networkControlledByDev(): Promise<Network | undefined> {
  if (!process.connected || process.env[parentVariable] !== String(process.ppid)) return undefined
  const { IsolatableNetwork } = await import('@quorate/node/mesh/isolation.io')
  const network = new IsolatableNetwork()
  process.on('message', (message) => {
    if (message === 'isolate') network.isolate()
    else if (message === 'heal') network.heal()
    else return
    // Sending fails only if `dev` is gone, and then the node stops anyway.
    process.send?.('applied', () => {})
  })
  return network
}

/** The parent's end of the IPC channel to one node process. `dev` uses it to isolate and heal that node. */
export class NodeChannel {
  readonly #child: ChildProcess
  #isolated = false
  /** The number of messages that the node has not confirmed yet. */
  #unconfirmed = 0

  constructor(child: ChildProcess) {
    this.#child = child
    child.on('message', (message) => {
      if (message === 'applied') this.#unconfirmed -= 1
    })
  }

  /** Whether the node was last told to isolate itself. The node has applied that once `confirmed` is true. */
  get isolated(): boolean {
    return this.#isolated
  }

  get confirmed(): boolean {
    return this.#unconfirmed === 0
  }

  setIsolated(isolated: boolean): void {
    if (isolated === this.#isolated) return
    this.#isolated = isolated
    this.#unconfirmed += 1
    // Sending fails only if the node has ended, which its `exit` event reports.
    this.#child.send(isolated ? 'isolate' : 'heal', () => {})
  }
}
