// The cluster plan, from which every data directory is formatted (see format.ts). It lists the
// founding nodes, which determine the cluster's identity and first metadata voters. It also lists
// nodes that joined or were replaced later, which do not affect that initial state. The addresses
// in the plan may be outdated.
import { QuorateError } from '@quorate/protocol'
import {
  Mismatch,
  matches,
  readJson,
  readValue,
  type Schema,
  s,
  type ValueOf,
} from '@quorate/protocol/private'
import type { Configuration, ReplicaId } from '@quorate/raft'
import { accessLevel, firstLevel, latestLevel, levelIn, zonesLevel } from '../../limits/level.ts'
import { incarnationFields, nodeIdSchema } from '../../text/node-id.ts'
import { shownJson } from '../../text/shown-json.ts'
import { zonePattern, zoneRule } from '../../text/zone-name.ts'
import { type PlanRestore, restoreSchema } from './plan-restore.ts'

/** The maximum number of certificates in an authority. */
export const authoritiesMax = 8

export const nodesMax = 64
const votersMax = 5

const addressSchema = s.matching(/^.{1,255}:\d{1,5}$/, 'HOST:PORT')

/** Matches exactly one PEM block with this label. */
function pemSchema(label: string): Schema<string> {
  const block = new RegExp(`^-----BEGIN ${label}-----[A-Za-z0-9+/=\\s]+-----END ${label}-----\\s*$`)
  return s.matching(block, `a ${label.toLowerCase()} in PEM form`)
}

const nodeSchema = s.inline({
  id: nodeIdSchema,
  /** 16 random hex digits that distinguish this node from others formatted with the same id. */
  incarnation: s.hex(16),
  /** The node's initial `host:port`. */
  address: addressSchema,
  /** True if the node is one of the first voters of the metadata shard. */
  voter: s.flag,
  /** The node's initial zone, which is also the default of `server start --zone`. */
  zone: s.optional(s.matching(zonePattern, zoneRule)),
})
export interface PlanNode extends ValueOf<typeof nodeSchema> {}

export type NewNode = Pick<PlanNode, 'id' | 'address' | 'zone'>

const joinedSchema = s.inline({
  id: nodeIdSchema,
  incarnation: s.hex(16),
  address: addressSchema,
  /**
   * The id of the node's metadata replica, which starts as a learner. It is 0 until the cluster has
   * accepted the node.
   */
  metadataReplicaId: s.count,
  /** The index of the metadata entry that added this incarnation, or 0 if there is none yet. */
  sinceIndex: s.count,
})
/** A node that was added later, or a new incarnation that replaces one of the founding nodes. */
export interface JoinedNode extends ValueOf<typeof joinedSchema> {}

const memberSchema = s.inline({ ...incarnationFields, address: addressSchema })
/** The identity and address that other nodes need in order to connect to a node. */
export interface PlanMember extends ValueOf<typeof memberSchema> {}

export const membersSchema = s.inline({
  /** The metadata index at which this list of members was current. */
  index: s.integer,
  nodes: s.nonEmpty(s.verbatim(memberSchema)),
})
export interface Members extends ValueOf<typeof membersSchema> {}

const authoritySchema = s.inline({
  /**
   * The certificates that clients should trust, in PEM form and oldest first. There are several while the authority
   * is being replaced. Invariant: the last one belongs to `key`.
   */
  certificates: s.refined(s.anyOf(s.nonEmpty(pemSchema('CERTIFICATE'), authoritiesMax)), {
    description: `1 to ${authoritiesMax} certificates in PEM form`,
  }),
  /** The private key that signs new node certificates, in PEM form (PKCS#8). */
  key: pemSchema('PRIVATE KEY'),
})
/** The certificate authority that signs the certificates of a cluster's nodes. */
export interface Authority extends ValueOf<typeof authoritySchema> {}

/** The part of a cluster plan that holds no secret. The identity file of each data directory has a copy. */
export interface PublicPlan {
  /** The feature level at which the cluster was created. */
  readonly formatVersion: number
  /** The id of the cluster, as 16 hex digits. */
  readonly clusterId: string
  readonly nodes: readonly PlanNode[]
  /** The nodes that were added or replaced later, if any. */
  readonly joined?: readonly JoinedNode[]
  /** The ids of the nodes that were removed, if any. */
  readonly left?: readonly string[]
  /** Present if the cluster was locked when it was created. Locking or unlocking it later does not change this. */
  readonly locked?: true
  /** Present if the cluster was created from a backup. */
  readonly restore?: PlanRestore
}

export interface ClusterPlan extends PublicPlan {
  /** The secret that only the cluster's nodes know, as 64 hex digits. */
  readonly secret: string
  /** The secret that replaces `secret`. It is present only while a rotation is unfinished. */
  readonly nextSecret?: string
  readonly authority?: Authority
}

const publicFields = {
  nodes: s.nonEmpty(nodeSchema, nodesMax),
  joined: s.optional(s.list(joinedSchema, nodesMax)),
  left: s.optional(s.list(nodeIdSchema)),
  locked: s.optional(s.flag),
  restore: s.optional(restoreSchema),
}
const asObject = { description: 'a JSON object' }
const headSchema = s.inline({
  clusterId: s.hex(16),
  secret: s.hex(64),
  nextSecret: s.optional(s.hex(64)),
})

/**
 * Creates the plan of a new cluster at feature level `level`. `randomHex` must return the requested
 * number of cryptographically random hex digits.
 */
export function newPlan(
  nodes: readonly NewNode[],
  randomHex: (digits: number) => string,
  level: number = latestLevel,
): ClusterPlan {
  const plan: ClusterPlan = {
    formatVersion: level,
    clusterId: randomHex(16),
    secret: randomHex(64),
    nodes: nodes.map(({ id, address, zone }, position) => ({
      id,
      incarnation: randomHex(16),
      address,
      voter: position < votersAmong(nodes.length),
      ...(zone !== undefined && { zone }),
    })),
  }
  return parsePlan(JSON.stringify(plan))
}

/** Returns the number of metadata voters: 5 for five or more nodes, 3 for three or four, else 1. */
export function votersAmong(nodes: number): number {
  if (nodes >= votersMax) return votersMax
  return nodes >= 3 ? 3 : 1
}

/**
 * Parses and validates a cluster plan. Throws QUORATE_INVALID_ARGUMENT if it is malformed, and
 * QUORATE_FORMAT_VERSION if its feature level is not supported.
 */
export function parsePlan(text: string): ClusterPlan {
  const found = readJson(s.anything, text)
  if (found instanceof Mismatch)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', 'the plan is not JSON')
  const fields = partOf(found, s.refined(s.dictionary(s.anything), asObject))
  if (
    !('formatVersion' in fields) &&
    ['user', 'token', 'nkeySeed'].some((name) => name in fields)
  ) {
    const detail =
      'the file of --plan is a credentials file, which commands take with --credentials'
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const version = partOf(found, s.inline({ formatVersion: s.number })).formatVersion
  const formatVersion = levelIn(version)
  if (formatVersion === undefined || formatVersion > latestLevel) {
    const known = `this version of quorate supports ${firstLevel} to ${latestLevel}`
    const detail = `the plan has version ${version}, but ${known}`
    throw new QuorateError('QUORATE_FORMAT_VERSION', detail)
  }
  const plan = {
    formatVersion,
    ...partOf(found, headSchema),
    ...parsePublicFields(found),
    ...partOf(found, s.inline({ authority: s.optional(s.refined(authoritySchema, asObject)) })),
  }
  if (plan.locked && formatVersion < accessLevel)
    throw invalid('formatVersion', `at least ${accessLevel} for a locked cluster`, formatVersion)
  if (formatVersion < zonesLevel && plan.nodes.some(({ zone }) => zone !== undefined))
    throw invalid('formatVersion', `at least ${zonesLevel} for a plan with zones`, formatVersion)
  return plan
}

/** Reads the fields that a plan and its copy in the identity file share. Throws QUORATE_INVALID_ARGUMENT. */
export function parsePublicFields(plan: unknown): Omit<PublicPlan, 'formatVersion' | 'clusterId'> {
  const { locked, restore, ...lists } = partOf(plan, s.inline(publicFields))
  const repeatsId = (nodes: readonly NewNode[] = []): boolean =>
    new Set(nodes.map(({ id }) => id)).size < nodes.length
  if (repeatsId(lists.nodes)) throw invalid('node ids', 'each id only once')
  if (repeatsId(lists.joined)) throw invalid('joined node ids', 'each id only once')
  const voters = lists.nodes.filter(({ voter }) => voter).length
  if (![1, 3, votersMax].includes(voters)) throw invalid('number of voters', '1, 3 or 5', voters)
  return { ...lists, ...(locked && { locked }), ...(restore && { restore }) }
}

/** Returns only the fields that hold no secret. They are listed, so that a new field is left out by default. */
export function publicPlanOf(plan: PublicPlan): PublicPlan {
  const { formatVersion, clusterId, nodes, joined, left, locked, restore } = plan
  return {
    formatVersion,
    clusterId,
    nodes,
    ...(joined !== undefined && { joined }),
    ...(left !== undefined && { left }),
    ...(locked !== undefined && { locked }),
    ...(restore !== undefined && { restore }),
  }
}

/** Returns the text of `ca.pem`, which clients need to verify the nodes, or undefined if the plan has no authority. */
export function authorityPem({ authority }: Pick<ClusterPlan, 'authority'>): string | undefined {
  return authority?.certificates.map((certificate) => `${certificate.trim()}\n`).join('')
}

/**
 * Returns the cluster plan's entry for the node's current incarnation, or undefined if the node is
 * unknown or has left.
 */
export function planNode(
  { nodes, joined = [], left = [] }: Pick<ClusterPlan, 'nodes' | 'joined' | 'left'>,
  nodeId: string,
): PlanNode | JoinedNode | undefined {
  if (left.includes(nodeId)) return undefined
  const isIt = ({ id }: { readonly id: string }) => id === nodeId
  return joined.find(isIt) ?? nodes.find(isIt)
}

/**
 * Returns the plan's current members, including nodes that joined and excluding those that left.
 */
export function membersOfPlan({
  nodes,
  joined = [],
  left = [],
}: Pick<ClusterPlan, 'nodes' | 'joined' | 'left'>): Members {
  const agreed = joined.filter(({ sinceIndex }) => sinceIndex > 0)
  const byId = new Map([...nodes, ...agreed].map((node) => [node.id, node]))
  return {
    index: Math.max(0, ...agreed.map(({ sinceIndex }) => sinceIndex)),
    nodes: [...byId]
      .filter(([nodeId]) => !left.includes(nodeId))
      .map(([nodeId, { incarnation, address }]) => ({ nodeId, incarnation, address })),
  }
}

/** Returns true if a JSON value, such as one from a peer's reply, is a valid member. */
export function isMember(found: unknown): found is PlanMember {
  return matches(memberSchema, found)
}

export function isNodeId(value: unknown): value is string {
  return matches(nodeIdSchema, value)
}

/**
 * Returns the id of a founding node's metadata replica. The plan's voters are numbered in order
 * from 1, followed by the other nodes.
 */
export function metadataReplicaId(
  nodes: readonly Pick<PlanNode, 'id' | 'voter'>[],
  nodeId: string,
): ReplicaId | undefined {
  const ordered = [...nodes.filter(({ voter }) => voter), ...nodes.filter(({ voter }) => !voter)]
  const position = ordered.findIndex(({ id }) => id === nodeId)
  return position === -1 ? undefined : position + 1
}

export function metadataConfiguration(nodes: readonly PlanNode[]): Configuration {
  return { voters: nodes.filter((node) => node.voter).map((_, position) => position + 1) }
}

/** The fields whose invalid value an error shows. Any other may hold a secret, which must not be printed even if damaged. */
const shownFields = /^(formatVersion|clusterId|id|incarnation|address|voter|zone|locked)$/

/** Reads the fields of the plan that the schema lists. Throws QUORATE_INVALID_ARGUMENT. */
function partOf<Value>(plan: unknown, schema: Schema<Value>): Value {
  const part = readValue(schema, plan)
  if (!(part instanceof Mismatch)) return part
  const { path, problem } = part
  const found = path.reduce<unknown>((parent, step) => Object(parent)[step], plan)
  const isShown =
    path.length === 0 ? typeof found !== 'string' : shownFields.test(String(path.at(-1)))
  throw invalid(
    path.join('.') || 'content',
    problem.replace('must be ', ''),
    isShown ? found : undefined,
  )
}

function invalid(what: string, expected: string, found?: unknown): QuorateError {
  const instead = found === undefined ? '' : `, but found ${shownJson(found)}`
  const detail = `the plan has no valid ${what}: expected ${expected}${instead}`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
