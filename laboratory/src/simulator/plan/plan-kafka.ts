// The Kafka clients of a fault plan, as plain data. plan.ts validates it, kafka-plans.ts generates it, and
// kafka-traffic.ts runs the clients.
import { type Shape, s } from '@quorate/protocol/private'

const clients = s.between(0, 10)

/** The topic that transactional producers write to. No other client uses it. */
export const transactionTopic = { name: 'kafka-transactions', partitions: 2 }

const transactionFields = {
  /** The number of transactional ids. Each has one producer. */
  ids: s.between(1, 10),
  /** The number of further producers, which take these ids over in turn, and so fence their owners. */
  rivals: clients,
  /** The average pause between two transactions of a producer. */
  everyMs: s.between(1, 60_000),
  /** The producers' `transaction.timeout.ms`. */
  timeoutMs: s.between(100, 300_000),
  /** How many of every 1,000 transactions are aborted by their producer. */
  abortPerMille: s.between(0, 1_000),
  /** How many of every 1,000 steps of a transaction are followed by a pause of up to about its timeout. */
  stallPerMille: s.between(0, 1_000),
  /**
   * The longest pause before EndTxn, during which a query for the end of a partition can meet a transaction with offsets.
   * Defaults to none.
   */
  endPauseMs: s.optional(s.between(0, 10_000)),
}

export interface PlanKafkaTransactions extends Shape<typeof transactionFields> {}

export const kafkaFields = {
  /** The number of producers of each style. clients/kafka/producer.ts describes the styles. */
  strictProducers: clients,
  expiringProducers: clients,
  reusingProducers: clients,
  /** The number of consumers that read all partitions by position. */
  readers: clients,
  /** The number of members in each of three groups. */
  eagerMembers: clients,
  cooperativeMembers: clients,
  staticMembers: clients,
  /** The average pause between two bursts of a producer. */
  everyMs: s.between(1, 60_000),
  /** How long a Fetch may wait for records. */
  fetchWaitMs: s.between(10, 10_000),
  /** The consumers' `fetch.min.bytes`. Defaults to 1. */
  fetchMinBytes: s.optional(s.between(1, 100_000_000)),
  /** The age at which a client refreshes its metadata, even though no request has failed. */
  metadataAgeMs: s.between(0, 600_000),
  /** A client closes its connection if a response takes this long, plus the wait that the request itself allows. */
  requestTimeoutMs: s.between(100, 60_000),
  /** The session timeout and the rebalance timeout of the members. */
  sessionMs: s.between(1_000, 60_000),
  /** How many of every 1,000 heartbeats are followed by a restart of the member. */
  restartPerMille: s.between(0, 1_000),
  /** How many of every 1,000 requests are delayed. They arrive even if their client has given up by then. */
  latePerMille: s.between(0, 1_000),
  /** Transactional producers. Defaults to none. */
  transactions: s.optional(s.closed(s.object<PlanKafkaTransactions>(transactionFields))),
}

export interface PlanKafka extends Shape<typeof kafkaFields> {}

/** The simplest values of these settings. Shrinking a failing fault plan tries to replace its values with these. */
export const tameKafka: PlanKafka = {
  strictProducers: 0,
  expiringProducers: 0,
  reusingProducers: 0,
  readers: 0,
  eagerMembers: 0,
  cooperativeMembers: 0,
  staticMembers: 0,
  everyMs: 600,
  fetchWaitMs: 500,
  metadataAgeMs: 300_000,
  requestTimeoutMs: 3_000,
  sessionMs: 10_000,
  restartPerMille: 0,
  latePerMille: 0,
}
