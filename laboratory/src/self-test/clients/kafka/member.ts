// A simulated member of a Kafka group, which reads its partitions and commits its positions. An eager member gives up
// all partitions before it rejoins. A cooperative one keeps reading, and a partition changes its owner in two rebalances.
// A static member is an eager one with an instance id. Subscriptions are JSON, which works because the coordinator only
// passes them on. An assignment lists its partitions in Kafka's format, for the coordinator, and then has JSON too.

import { Buffer } from 'node:buffer'
import type { ReceivedKafkaResponse } from '@quorate/node/doors/kafka/wire/messages'
import { sleep, type Task } from '@quorate/node/scheduling/task'
import type { KafkaMembership } from '@quorate/protocol/private'
import { topicName } from '../../../simulator/plan/plan.ts'
import {
  isMembershipError,
  type KafkaShare,
  membershipErrors,
} from '../../checkers/kafka-ledger.ts'
import { backoffMs, type KafkaStatus, type SimulatedKafkaClient } from './client.ts'
import { noMembership, type SimulatedKafkaGroup } from './group.ts'
import { type FetchPosition, readPartitions } from './reader.ts'

type Joined = ReceivedKafkaResponse<'JoinGroup'>

const heartbeatMs = 400

const encode = (value: unknown): Uint8Array => new TextEncoder().encode(JSON.stringify(value))
const decode = <Value>(bytes: Uint8Array): Value | undefined =>
  bytes.length === 0 ? undefined : JSON.parse(new TextDecoder().decode(bytes))

/** The size of an assignment's version, its number of topics, and its topic's name. */
const assignmentHeadBytes = 8 + topicName.length

function encodeShare(share: KafkaShare): Uint8Array {
  const head = Buffer.alloc(assignmentHeadBytes + 4 + 4 * share.partitions.length)
  head.writeInt32BE(1, 2)
  head.writeInt16BE(topicName.length, 6)
  head.write(topicName, 8)
  for (const [at, value] of [share.partitions.length, ...share.partitions].entries())
    head.writeInt32BE(value, assignmentHeadBytes + 4 * at)
  return Uint8Array.of(...head, ...encode(share))
}

/** Returns undefined for an assignment without topics, which the coordinator makes for a member that must wait. */
function decodeShare(bytes: Uint8Array): KafkaShare | undefined {
  if (bytes.length === 0 || Buffer.from(bytes).readInt32BE(2) === 0) return undefined
  const partitions = Buffer.from(bytes).readInt32BE(assignmentHeadBytes)
  return decode(bytes.subarray(assignmentHeadBytes + 4 + 4 * partitions))
}

export class SimulatedKafkaMember {
  readonly #group: SimulatedKafkaGroup
  /** The positions in the owned partitions. A partition has none until its committed offset has been fetched. */
  readonly #positions: Map<number, FetchPosition>
  #owned: readonly number[] = []
  #client: SimulatedKafkaClient
  #membership: KafkaMembership
  #mustJoin = true
  /** The address of the coordinator whose offsets the member has last checked. */
  #checkedCoordinator: string | undefined

  constructor(
    client: SimulatedKafkaClient,
    group: SimulatedKafkaGroup,
    positions: Map<number, FetchPosition> = new Map(),
  ) {
    this.#positions = positions
    this.#client = client
    this.#group = group
    const groupInstanceId = group.style === 'static' ? client.name : null
    this.#membership = { ...noMembership, groupInstanceId }
  }

  /** Starts with a client, or continues with another one and keeps its membership and its positions. */
  resume(client: SimulatedKafkaClient): void {
    client.run(this.#participate(client))
    client.run(readPartitions(client, this.#positions))
  }

  /** Joins or sends one heartbeat, does the work that follows from it, and waits until the next turn is due. */
  *turn(client: SimulatedKafkaClient): Task {
    this.#client = client
    if (!this.#mustJoin) yield* this.#work()
    else if (this.#group.ledger.hasOffsets) yield* this.#join()
    else yield* this.#group.commit(client, noMembership, [[0, 0]])
    yield* sleep(this.#mustJoin ? backoffMs : heartbeatMs)
  }

  /** Gives up its membership, so that its next turn is that of a new member. A static member tells nobody. */
  *leave(client: SimulatedKafkaClient): Task {
    const { name: groupId, ledger, style } = this.#group
    const { memberId } = this.#membership
    this.#react('UNKNOWN_MEMBER_ID')
    client.stage.count(`restarts of ${style} members`)
    if (style === 'static' || memberId === '') return
    const connection = yield* client.coordinator(groupId)
    ledger.leaving()
    const body = { groupId, memberId, members: [{ memberId }] }
    const response = yield* client.request(connection, 'LeaveGroup', body)
    client.groupStatus('LeaveGroup', response?.errorCode, 'UNKNOWN_MEMBER_ID')
  }

  *#participate(client: SimulatedKafkaClient): Task {
    for (;;) yield* this.turn(client)
  }

  *#work(): Task {
    const [client, group] = [this.#client, this.#group]
    const status = yield* group.heartbeat(client, this.#membership)
    this.#react(status)
    if (status !== 'NONE' && status !== 'REBALANCE_IN_PROGRESS') return
    // After a failover, fetch the offsets so that the ledger checks them. The next commit would hide a lost one.
    const { address } = yield* client.coordinator(group.name)
    if (address !== this.#checkedCoordinator) yield* group.fetchOffsets(client)
    this.#checkedCoordinator = address
    const offsets = group.offsetsToCommit(this.#positions)
    if (offsets.length > 0) yield* group.commit(client, this.#membership, offsets)
    yield* this.#findPositions()
    const { isCalm, plan } = client.stage
    if (!isCalm && client.draw('restart', 1_000) < plan.restartPerMille) yield* this.leave(client)
  }

  *#findPositions(): Task {
    if (this.#positions.size === this.#owned.length) return
    for (const [partition, offset] of yield* this.#group.fetchOffsets(this.#client)) {
      if (this.#owned.includes(partition) && !this.#positions.has(partition))
        this.#positions.set(partition, { offset })
    }
  }

  *#join(): Task {
    const [client, { name: groupId, ledger, style }] = [this.#client, this.#group]
    const { sessionMs } = client.stage.plan
    if (style !== 'cooperative') this.#own([])
    const connection = yield* client.coordinator(groupId)
    const body = {
      ...this.#membership,
      groupId,
      sessionTimeoutMs: sessionMs,
      rebalanceTimeoutMs: sessionMs,
      protocolType: 'consumer',
      protocols: [{ name: style, metadata: encode(this.#owned) }],
    }
    const judge = ledger.joining()
    const joined = yield* client.request(connection, 'JoinGroup', body, sessionMs)
    if (joined === undefined) ledger.owners.lostJoin(body.memberId)
    const code = joined?.errorCode
    const status = client.groupStatus('JoinGroup', code, 'MEMBER_ID_REQUIRED', ...membershipErrors)
    if (joined !== undefined && (status === 'NONE' || status === 'MEMBER_ID_REQUIRED')) {
      const { memberId, generationId } = joined
      this.#membership = { ...this.#membership, memberId, generationId }
    }
    judge(status, this.#membership)
    this.#react(status)
    if (joined !== undefined && status === 'NONE') yield* this.#sync(joined)
  }

  *#sync({ leader, memberId, members, skipAssignment }: Joined): Task {
    const [client, { name: groupId, ledger }] = [this.#client, this.#group]
    const assignments = leader === memberId && !skipAssignment ? this.#assign(members) : []
    const connection = yield* client.coordinator(groupId)
    const body = { ...this.#membership, groupId, assignments }
    const synced = yield* client.request(connection, 'SyncGroup', body, client.stage.plan.sessionMs)
    const status = client.groupStatus('SyncGroup', synced?.errorCode, ...membershipErrors)
    this.#react(status)
    if (synced === undefined || status !== 'NONE') return
    const share = decodeShare(synced.assignment)
    const partitions = share?.partitions ?? []
    ledger.synced(this.#membership, share)
    this.#mustJoin = this.#owned.some((partition) => !partitions.includes(partition))
    if (this.#mustJoin) client.stage.count('cooperative revocations')
    this.#own(partitions)
    yield* this.#findPositions()
  }

  /** Assigns the partitions round-robin. A partition that another member still owns stays unassigned for now. */
  #assign(members: Joined['members']): { memberId: string; assignment: Uint8Array }[] {
    const { name, stage, partitions: all } = this.#client
    const assignment = `${name} at ${stage.cluster.simulation.nowMs}`
    const sorted = members.toSorted((one, other) => (one.memberId < other.memberId ? -1 : 1))
    return sorted.map(({ memberId, groupInstanceId }, at) => {
      const taken = sorted.toSpliced(at, 1).flatMap(({ metadata }) => decode<number[]>(metadata))
      const partitions = all.filter((each) => each % sorted.length === at && !taken.includes(each))
      const share: KafkaShare = { assignment, owner: groupInstanceId ?? memberId, partitions }
      return { memberId, assignment: encodeShare(share) }
    })
  }

  /** Reacts to an error as the Java client does, except that a fenced static member rejoins instead of exiting. */
  #react(status: KafkaStatus): void {
    if (!isMembershipError(status)) return
    this.#mustJoin = true
    if (status === 'REBALANCE_IN_PROGRESS') return
    this.#own([])
    if (status !== 'ILLEGAL_GENERATION') this.#membership = { ...this.#membership, memberId: '' }
  }

  #own(partitions: readonly number[]): void {
    this.#owned = partitions
    // The other styles are not checked. A static member is replaced without its consent, and the leader of a
    // cooperative group decides by itself when a partition is free.
    const { ledger, style } = this.#group
    if (style === 'eager') ledger.owners.owns(this.#membership.memberId, partitions)
    for (const partition of this.#positions.keys())
      if (!partitions.includes(partition)) this.#positions.delete(partition)
  }
}
