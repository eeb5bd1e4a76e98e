// Chooses the member that should get a key or a partition, by rendezvous hashing: the member with the highest
// combined hash wins. Every leader computes the same result without coordination. Keys therefore tend to stay
// with their members, and a new member gets its share.

import { required } from '../../observe/invariants.ts'

export interface Ranked {
  /** The hash of the member's name. */
  readonly hash: number
}

/** Combines two numbers into a 30-bit hash. */
export function mix(one: number, other: number): number {
  let hash = one ^ Math.imul(other, 0x9e37_79b1)
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35)
  return (hash ^ (hash >>> 16)) >>> 2
}

export function preferred<Member extends Ranked>(
  members: readonly Member[],
  key: number,
): Member | undefined {
  let best: Member | undefined
  let highest = -1
  for (const member of members) {
    const rank = mix(member.hash, key)
    if (rank <= highest) continue
    best = member
    highest = rank
  }
  return best
}

/**
 * Returns the owner of each partition. Partitions are spread evenly: no member gets an extra one until all have
 * an equal share.
 */
export function owners<Member extends Ranked>(
  members: readonly Member[],
  topicId: number,
  partitions: number,
): Member[] {
  if (members.length === 0) return []
  const share = Math.floor(partitions / members.length)
  const counts = new Map<Member, number>()
  let open: Member[] = []
  return Array.from({ length: partitions }, (_, partition) => {
    if (open.length === 0) open = [...members]
    const owner = required(preferred(open, mix(topicId, partition)), 'some member has room')
    const count = (counts.get(owner) ?? 0) + 1
    counts.set(owner, count)
    if (count >= share) open.splice(open.indexOf(owner), 1)
    return owner
  })
}
