// Parses the target of a fault, which a fault plan gives as text. A target names a role, which is
// resolved when the fault happens, so that a plan keeps its meaning when shrinking removes steps.
// targets.ts resolves a parsed target to nodes.
//
//   target   = one | "all" | "minority:" NUMBER | "zone:" NUMBER | one "/" one | client "/" one | client
//   one      = "node:" NUMBER                    the n-th node, counted from 0, modulo their number
//            | "leader:" shard                   the shard's current leader
//            | "follower:" shard ":" NUMBER      the shard's n-th follower
//            | "new-leader:" shard late          the winner of the shard's next election, for which
//                                              the step waits up to 2 s
//            | "new-follower:" shard ":" NUMBER late   the n-th follower after that election
//   late     = "" | "+" NUMBER                   the delay after the election, in milliseconds
//   client   = "client:" NUMBER
//   shard    = "metadata" | NUMBER               a partition of the topic

export type TargetShard = 'metadata' | number

export type OneTarget =
  | { readonly kind: 'one'; readonly role: 'node'; readonly number: number }
  | {
      readonly kind: 'one'
      readonly role: 'leader' | 'follower'
      readonly group: TargetShard
      readonly number: number
      /** If true, the step waits for the shard's next election. */
      readonly fresh: boolean
      /** The additional time that the step waits after that election. */
      readonly lateMs: number
    }

export type PlanTarget =
  | OneTarget
  | ClientTarget
  | { readonly kind: 'all' }
  /** With `isZone`, the target is all nodes of the n-th zone. Every fault that takes a minority takes a zone. */
  | { readonly kind: 'minority'; readonly number: number; readonly isZone?: true }
  | { readonly kind: 'pair'; readonly first: OneTarget | ClientTarget; readonly second: OneTarget }

export interface ClientTarget {
  readonly kind: 'client'
  readonly number: number
}

export type TargetKind = PlanTarget['kind']

export function parseTarget(text: string): PlanTarget | undefined {
  if (text === 'all') return { kind: 'all' }
  const minority = /^minority:(\d{1,6})$/.exec(text)
  if (minority !== null) return { kind: 'minority', number: Number(minority[1]) }
  const zone = /^zone:(\d{1,6})$/.exec(text)
  if (zone !== null) return { kind: 'minority', number: Number(zone[1]), isZone: true }
  const slash = text.indexOf('/')
  if (slash === -1) return parseClient(text) ?? parseOne(text)
  const first = parseClient(text.slice(0, slash)) ?? parseOne(text.slice(0, slash))
  const second = parseOne(text.slice(slash + 1))
  return first === undefined || second === undefined ? undefined : { kind: 'pair', first, second }
}

function parseClient(text: string): ClientTarget | undefined {
  const client = /^client:(\d{1,6})$/.exec(text)
  return client === null ? undefined : { kind: 'client', number: Number(client[1]) }
}

function parseOne(text: string): OneTarget | undefined {
  const node = /^node:(\d{1,6})$/.exec(text)
  if (node !== null) return { kind: 'one', role: 'node', number: Number(node[1]) }
  const role = /^(new-)?(leader|follower):(metadata|\d{1,3})(?::(\d{1,6}))?(?:\+(\d{1,4}))?$/.exec(
    text,
  )
  if (role === null) return undefined
  const [, fresh, name, shard, number, late] = role
  if (fresh === undefined && late !== undefined) return undefined
  if ((name === 'leader') !== (number === undefined)) return undefined
  return {
    kind: 'one',
    role: name as 'leader' | 'follower',
    group: shard === 'metadata' ? shard : Number(shard),
    number: Number(number ?? 0),
    fresh: fresh !== undefined,
    lateMs: Number(late ?? 0),
  }
}

/** Returns the election that a step with this target waits for, if any. */
export function awaited(
  target: PlanTarget,
): { readonly group: TargetShard; readonly lateMs: number } | undefined {
  const ones = target.kind === 'pair' ? [target.first, target.second] : [target]
  for (const one of ones) {
    if (one.kind === 'one' && one.role !== 'node' && one.fresh) return one
  }
  return undefined
}
