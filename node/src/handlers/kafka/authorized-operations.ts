// Tells Kafka clients what their user may do with the cluster, a topic or a group. Kafka UIs enable their buttons by
// this. An operation is listed only if a request for it would be allowed, so one that quorate does not serve, such as
// changing a broker's settings, is never listed. Asking audits nothing.

import { isLetterTopic } from '@quorate/protocol'
import type { Need } from '@quorate/protocol/private'
import type { Caller } from '../../api/caller.ts'
import { type Authorizing, isAllowed } from '../common/authorize.ts'
import { protocolOf } from './registration.ts'

/** The bit of each of Kafka's ACL operations in a set of authorized operations. */
export const aclBits = {
  READ: 1 << 3,
  WRITE: 1 << 4,
  CREATE: 1 << 5,
  DELETE: 1 << 6,
  ALTER: 1 << 7,
  DESCRIBE: 1 << 8,
  DESCRIBE_CONFIGS: 1 << 10,
  ALTER_CONFIGS: 1 << 11,
  IDEMPOTENT_WRITE: 1 << 12,
}
const { READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS } = aclBits

/** Every user may read the settings of brokers. ALTER stands for changing ACLs and SCRAM credentials. */
export function operationsOnCluster(context: Authorizing, caller: Caller): number {
  const allowed = bitsOf(context, caller, [
    [{ on: 'cluster', role: 'monitor' }, DESCRIBE],
    [{ on: 'cluster', role: 'operator' }, CREATE],
    [{ on: 'users' }, ALTER],
    [{ on: 'some-topic', use: 'produce' }, aclBits.IDEMPOTENT_WRITE],
  ])
  return allowed | DESCRIBE_CONFIGS
}

/** `topic` is quorate's own name. Only the nodes create, write, grow and delete a dead-letter queue. */
export function operationsOnTopic(context: Authorizing, caller: Caller, topic: string): number {
  const allowed = bitsOf(context, caller, [
    [{ on: 'topic', use: 'describe', topic }, DESCRIBE | DESCRIBE_CONFIGS],
    [{ on: 'topic', use: 'consume', topic }, READ],
    [{ on: 'topic', use: 'produce', topic }, WRITE],
    [{ on: 'topic', use: 'create', topic }, CREATE],
    [{ on: 'topic', use: 'delete', topic }, DELETE],
    [{ on: 'topic', use: 'grow', topic }, ALTER],
    [{ on: 'topic', use: 'configure', topic }, ALTER_CONFIGS],
  ])
  return isLetterTopic(topic) ? allowed & ~(WRITE | CREATE | DELETE | ALTER) : allowed
}

/** Kafka clients can only describe a native group. */
export function operationsOnGroup(context: Authorizing, caller: Caller, group: string): number {
  const allowed = bitsOf(context, caller, [
    [{ on: 'group', use: 'describe', group }, DESCRIBE],
    [{ on: 'group', use: 'consume', group }, READ],
    [{ on: 'group', use: 'manage', group }, DELETE],
  ])
  return protocolOf(context, group) === 'native' ? allowed & DESCRIBE : allowed
}

function bitsOf(
  context: Authorizing,
  caller: Caller,
  rows: readonly (readonly [need: Need, bits: number])[],
): number {
  return rows.reduce(
    (all, [need, bits]) => (isAllowed(context, caller, need) ? all | bits : all),
    0,
  )
}
