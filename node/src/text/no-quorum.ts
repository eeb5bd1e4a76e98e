// The text to show when the node that a user contacted cannot reach a quorum. That node cannot know whether the others
// are down or whether it is cut off from them, so the text blames neither side. The command line and `quorate doctor`
// both use it.

export const majorityRunbook =
  'see "A majority of the disks is lost" in docs/operating/disasters.md'

/** The way out if the missing nodes will never return. It is added to the advice to start them. */
export const ifDisksLost: string = `if a majority of the disks is lost for good, ${majorityRunbook}`

export interface NoQuorum {
  readonly cause: string
  readonly advice: string
}

/** Returns the cause and the advice to show when `node` has no quorum. `away` lists the nodes that it cannot reach. */
export function noQuorum(node: string, away: readonly string[]): NoQuorum {
  const others = away.join(', ')
  return {
    cause: `no quorum: ${node} cannot reach ${others}, and may itself be the node that is cut off`,
    advice: `ask another node with --server; if none has a quorum, start ${others} or repair the network; ${ifDisksLost}`,
  }
}
