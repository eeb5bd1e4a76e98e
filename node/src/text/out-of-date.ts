// The texts about a node whose data directory lacks what its peers have seen in it. Logs, errors, `/readyz` and the
// status all use them. Each names the node that has the data, because the worst next step is to delete that node.

export const outOfDateRunbook = 'see "A node is out of date" in docs/operating/disasters.md'

/** The advice that ends each text. */
export const keepAdvice: string = `do not delete or format any data directory, and ${outOfDateRunbook}`

/** The advice in the log of the node that is out of date. Its peers may lack records that only it has. */
export const keepOwnAdvice =
  "keep this node's data directory too, until quorate cluster status --check succeeds; it may have the only copy of some records"

/** `hasRun` is true if the directory has been in a cluster since it lost its data, and so may have new writes. */
export function outOfDateText(node: string, witness: string, hasRun = false): string {
  return `${findings[hasRun ? 'forked' : 'lost']([node], [witness])}; ${keepAdvice}`
}

/**
 * Describes a handshake that arrived after a newer message from the same process. The next handshake normally succeeds.
 * It keeps failing only if the peer runs in a virtual machine that was restored from a snapshot with its memory.
 */
export function overtakenText(node: string): string {
  return `a newer message from ${node} has overtaken its handshake. This is harmless, and the nodes connect again. If it keeps happening, ${outOfDateRunbook}`
}

export function replacedText(node: string, witness: string): string {
  return `${findings.replaced([node], [witness])}; ${keepAdvice}`
}

/** Describes two nodes that have each been in a cluster with another version of the directory of `node`. */
export function twoHistoriesText(node: string, one: string, other: string): string {
  return `${findings.disputed([node], [one, other])}; ${keepAdvice}`
}

type Nodes = readonly string[]
type Kind = 'lost' | 'forked' | 'replaced' | 'disputed'

/** Says what has happened to the data directories of `nodes`, according to `witnesses`. `findingIn` parses these texts. */
const findings: Readonly<Record<Kind, (nodes: Nodes, witnesses: Nodes) => string>> = {
  lost: (nodes, witnesses) =>
    `${directoriesOf(nodes)} ${nodes.length === 1 ? 'was' : 'were'} formatted again or restored from an older copy, so acknowledged writes are missing there. ${have(witnesses)} the data from before`,
  forked: (nodes, witnesses) =>
    `${findings.lost(nodes, witnesses)}. ${have(nodes)} run without ${listed(witnesses)} since then, so there are two histories`,
  replaced: (nodes, witnesses) =>
    `${have(nodes)} been replaced, but ${nodes.length === 1 ? 'was' : 'were'} started with data from before that or from an old cluster plan. ${have(witnesses)} the current data`,
  disputed: (nodes, witnesses) =>
    `there are two histories: ${have(witnesses)} run with different versions of ${directoriesOf(nodes)}. Each side may have data that the other lacks`,
}

function listed(nodes: Nodes): string {
  return nodes.length < 2 ? nodes.join('') : `${nodes.slice(0, -1).join(', ')} and ${nodes.at(-1)}`
}

function have(nodes: Nodes): string {
  return `${listed(nodes)} ${nodes.length === 1 ? 'has' : 'have'}`
}

function directoriesOf(nodes: Nodes): string {
  return `the data ${nodes.length === 1 ? 'directory' : 'directories'} of ${listed(nodes)}`
}

interface Finding {
  readonly kind: Kind
  readonly node: string
  readonly witnesses: Nodes
}

/** Recognises one of the texts above inside a reason, which may have a prefix such as that of a peer's refusal. */
function findingIn(reason: string): Finding | undefined {
  const lost = /directory of (\S+) was formatted again .*? (\S+) has the data from before/.exec(
    reason,
  )
  if (lost !== null) {
    const kind = reason.includes('two histories') ? 'forked' : 'lost'
    return { kind, node: lost[1]!, witnesses: [lost[2]!] }
  }
  const replaced = /(\S+) has been replaced, .*? (\S+) has the current data/.exec(reason)
  if (replaced !== null) return { kind: 'replaced', node: replaced[1]!, witnesses: [replaced[2]!] }
  const disputed = /two histories: (\S+) and (\S+) have run .*? directory of ([\w-]+)/.exec(reason)
  if (disputed === null) return undefined
  return { kind: 'disputed', node: disputed[3]!, witnesses: [disputed[1]!, disputed[2]!] }
}

export function isOutOfDateText(reason: string): boolean {
  return findingIn(reason) !== undefined
}

/**
 * Says once what several nodes have reported, without the advice. Both ends of each refused link report it, so the
 * status has many copies of each text. Reasons that are about something else are ignored.
 */
export function mergedFindings(reasons: readonly string[]): string[] {
  const all = reasons.flatMap((reason) => findingIn(reason) ?? [])
  const sorted = (nodes: Nodes): Nodes => [...new Set(nodes)].sort()
  const witnessesOf = ({ kind, node }: Finding): Nodes =>
    sorted(all.flatMap((each) => (each.kind === kind && each.node === node ? each.witnesses : [])))
  const merged = new Map<string, { kind: Kind; nodes: Nodes; witnesses: Nodes }>()
  for (const finding of all) {
    const { kind, node } = finding
    const witnesses = witnessesOf(finding)
    const key = `${kind} ${witnesses.join()}`
    merged.set(key, { kind, witnesses, nodes: sorted([...(merged.get(key)?.nodes ?? []), node]) })
  }
  return [...merged.values()].map(({ kind, nodes, witnesses }) => findings[kind](nodes, witnesses))
}
