// A simulated member of a Kafka group that uses the consumer protocol of KIP-848, as Java's consumer does. It chooses its
// member id, sends only the fields that have changed, and sends all of them after a failure. It stops reading a revoked
// partition before it acknowledges the assignment. If it is fenced, it drops its partitions and joins again under the
// same id. Where Java's consumer would exit, this one retries, as a supervised application would.

import { sleep, type Task } from '@quorate/node/scheduling/task'
import { topicName } from '../../../simulator/plan/plan.ts'
import {
  type PlanConsumerProtocol,
  serverAssignors,
} from '../../../simulator/plan/plan-consumer-protocol.ts'
import { expulsions, isExpulsion, partitionsIn } from '../../checkers/consumer-ledger.ts'
import type { SimulatedMembership } from '../../checkers/kafka-ledger.ts'
import { backoffMs, type KafkaStatus, type SimulatedKafkaClient } from './client.ts'
import type { SimulatedKafkaGroup } from './group.ts'
import { OffsetTransactions } from './offset-transactions.ts'
import type { FetchPosition } from './reader.ts'

const joinEpoch = 0
const leaveEpochs = { dynamic: -1, static: -2 }
/** This pattern matches only the topic under test. */
const pattern = `${topicName.slice(0, -1)}[a-z]`
const patternVersion = 1

export class SimulatedConsumerMember {
  readonly #group: SimulatedKafkaGroup
  readonly #plan: PlanConsumerProtocol
  readonly #positions: Map<number, FetchPosition>
  readonly #hasPattern: boolean
  readonly #transactions: OffsetTransactions | undefined
  #membership: SimulatedMembership
  #owned: readonly number[] = []
  /** The latest assignment. The member owns it once it has revoked all other partitions. */
  #target: readonly number[] = []
  /** The time at which the running revocation ends. */
  #revokedAtMs: number | undefined
  /** The partitions that the member has revoked since its latest successful heartbeat. */
  #revoked: readonly number[] = []
  /** What the next heartbeat must contain. */
  #unsent: 'all' | 'acknowledgement' | 'nothing' = 'all'
  #hasAcknowledged = true
  #intervalMs = backoffMs
  /** The address of the coordinator whose offsets the member has last checked. */
  #checkedCoordinator: string | undefined

  /** `place` is the member's position in the group, from 0. It keeps its positions in `positions`, which must be empty. */
  constructor(
    client: SimulatedKafkaClient,
    group: SimulatedKafkaGroup,
    plan: PlanConsumerProtocol,
    place: number,
    positions: Map<number, FetchPosition>,
  ) {
    this.#group = group
    this.#plan = plan
    this.#positions = positions
    this.#hasPattern = place >= plan.members - plan.patternMembers
    const isTransactional = place < plan.transactionalMembers && client.stage.plan.transactions
    this.#transactions = isTransactional ? new OffsetTransactions(client.name) : undefined
    this.#membership = {
      protocol: 'consumer',
      memberId: group.newMemberId(),
      groupInstanceId: place < plan.staticMembers ? client.name : null,
      generationId: joinEpoch,
    }
  }

  /** Sends one heartbeat, does the work that follows from it, and waits until the next one is due. */
  *turn(client: SimulatedKafkaClient): Task {
    if ((yield* this.#heartbeat(client)) !== 'NONE') {
      yield* sleep(backoffMs)
      return
    }
    // After a failover, fetch the offsets so that the ledger checks them. The next commit would hide a lost one.
    const { address } = yield* client.coordinator(this.#group.name)
    if (address !== this.#checkedCoordinator) yield* this.#findPositions(client)
    this.#checkedCoordinator = address
    yield* this.#commit(client)
    const nowMs = client.host.monotonicMs()
    if (!this.#hasAcknowledged && nowMs >= (this.#revokedAtMs ?? 0)) this.#reconcile(client)
    if (this.#positions.size < this.#owned.length || this.#owned.length === 0)
      yield* this.#findPositions(client)
    if (this.#unsent === 'nothing')
      yield* sleep(Math.min(this.#intervalMs, (this.#revokedAtMs ?? Infinity) - nowMs))
  }

  /** Gives up all partitions, and tells the coordinator once. The partitions of a static member wait for its return. */
  *leave(client: SimulatedKafkaClient): Task {
    const { memberId, groupInstanceId: instanceId } = this.#membership
    const kind = instanceId === null ? 'dynamic' : 'static'
    this.#dropAll()
    client.stage.count(`leaves of ${kind} consumers`)
    const connection = yield* client.coordinator(this.#group.name)
    const body = { groupId: this.#group.name, memberId, instanceId, memberEpoch: leaveEpochs[kind] }
    const judge = this.#group.ledger.consumers.beating(memberId, body.memberEpoch)
    const response = yield* client.request(connection, 'ConsumerGroupHeartbeat', body)
    judge(this.#statusOf(client, response?.errorCode), body.memberEpoch)
  }

  *#heartbeat(client: SimulatedKafkaClient): Task<KafkaStatus> {
    const group = this.#group
    const { ledger } = group
    // The member needs the topic's UUID, by which assignments name it.
    while (client.topicId === undefined) {
      if ((yield* client.leaders()).size === 0) yield* sleep(backoffMs)
    }
    const connection = yield* client.coordinator(group.name)
    const { memberId, generationId: sentEpoch } = this.#membership
    const body = this.#heartbeatBody(client)
    const sentMs = client.stage.cluster.simulation.nowMs
    const judge = ledger.consumers.beating(memberId, sentEpoch, this.#revoked)
    const versionMin = this.#hasPattern ? patternVersion : undefined
    const response = yield* client.request(
      connection,
      'ConsumerGroupHeartbeat',
      body,
      0,
      versionMin,
    )
    const status = this.#statusOf(client, response?.errorCode)
    const epoch = response?.memberEpoch ?? joinEpoch
    judge(status, epoch)
    ledger.heartbeatAfterRestore(this.#membership, status)
    this.#unsent = status === 'NONE' ? 'nothing' : 'all'
    if (isExpulsion(status)) this.#dropAll()
    if (response === undefined || status !== 'NONE') return status
    this.#intervalMs = response.heartbeatIntervalMs
    this.#membership = { ...this.#membership, generationId: epoch }
    if (epoch !== sentEpoch) ledger.gotEpoch(this.#membership)
    this.#revoked = []
    if (response.assignment !== null) this.#receive(client, response.assignment.topicPartitions)
    // A rebalance timeout runs only for partitions that the member has been told to give up.
    if (this.#revokedAtMs === undefined) ledger.owners.heard(memberId, connection.address, sentMs)
    return status
  }

  #heartbeatBody({ topicId = '', stage }: SimulatedKafkaClient) {
    const { memberId, groupInstanceId: instanceId, generationId: memberEpoch } = this.#membership
    const owned = this.#owned.length === 0 ? [] : [{ topicId, partitions: this.#owned }]
    const subscription = {
      rebalanceTimeoutMs: stage.plan.sessionMs,
      subscribedTopicNames: this.#hasPattern ? [] : [topicName],
      subscribedTopicRegex: this.#hasPattern ? pattern : null,
      serverAssignor: serverAssignors[this.#plan.assignor] ?? null,
    }
    return {
      ...{ groupId: this.#group.name, memberId, memberEpoch, instanceId },
      ...(this.#unsent === 'all' && subscription),
      topicPartitions: this.#unsent === 'nothing' ? null : owned,
    }
  }

  #statusOf(client: SimulatedKafkaClient, code: number | undefined): KafkaStatus {
    const handled: KafkaStatus[] = [...expulsions]
    // The previous process of a static member keeps the instance id until it has left, or its session has ended.
    if (this.#membership.groupInstanceId !== null) handled.push('UNRELEASED_INSTANCE_ID')
    if (client.stage.cluster.plan.settings.formedAtLevel !== undefined)
      handled.push('UNSUPPORTED_VERSION')
    return client.groupStatus('ConsumerGroupHeartbeat', code, ...handled)
  }

  #receive(
    client: SimulatedKafkaClient,
    topics: readonly { readonly topicId: string; readonly partitions: readonly number[] }[],
  ): void {
    if (topics.some(({ topicId }) => topicId !== client.topicId))
      client.report('is assigned a topic to which it has not subscribed')
    const target = partitionsIn({ topicPartitions: topics })
    if (`${target}` === `${this.#target}`) return
    this.#target = target
    this.#hasAcknowledged = false
    if (this.#owned.every((partition) => target.includes(partition))) return
    const revokeMs = client.stage.isCalm ? 0 : client.draw('revoke', this.#plan.revokeMs + 1)
    this.#revokedAtMs ??= client.host.monotonicMs() + revokeMs
  }

  #reconcile(client: SimulatedKafkaClient): void {
    if (this.#revokedAtMs !== undefined) client.stage.count('revocations of consumers')
    this.#revoked = this.#owned.filter((partition) => !this.#target.includes(partition))
    this.#own(this.#target)
    this.#unsent = 'acknowledgement'
  }

  #dropAll(): void {
    this.#revoked = []
    this.#own([])
    this.#group.ledger.owners.ended(this.#membership.memberId)
    this.#membership = { ...this.#membership, generationId: joinEpoch }
  }

  #own(partitions: readonly number[]): void {
    this.#owned = partitions
    this.#target = partitions
    this.#revokedAtMs = undefined
    this.#hasAcknowledged = true
    for (const partition of this.#positions.keys())
      if (!partitions.includes(partition)) this.#positions.delete(partition)
    this.#group.ledger.owners.owns(this.#membership.memberId, partitions)
  }

  *#findPositions(client: SimulatedKafkaClient): Task {
    for (const [partition, offset] of yield* this.#group.fetchOffsets(client, this.#membership)) {
      if (this.#owned.includes(partition) && !this.#positions.has(partition))
        this.#positions.set(partition, { offset })
    }
  }

  *#commit(client: SimulatedKafkaClient): Task {
    const group = this.#group
    const offsets = group.offsetsToCommit(this.#positions)
    if (offsets.length === 0) return
    if (this.#transactions === undefined || client.stage.isCalm)
      yield* group.commit(client, this.#membership, offsets)
    else yield* this.#transactions.commit(client, group, this.#membership, offsets)
  }
}
