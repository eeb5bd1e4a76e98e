// The cluster plan, from which every data directory is formatted (see format.ts). It lists the
// founding nodes, which determine the cluster's identity and first metadata voters. It also lists
// nodes that joined or were replaced later, which do not affect that initial state. The addresses
// in the plan may be outdated.
import { QuorateError } from '@quorate/protocol'
import type { Configuration, ReplicaId } from '@quorate/raft'
import { accessLevel, firstLevel, latestLevel, levelIn, zonesLevel } from '../../limits/level.ts'
import { isJsonObject, shownJson } from '../../text/shown-json.ts'
import { zonePattern, zoneRule } from '../../text/zone-name.ts'
import { isHex, type PlanRestore, parseRestore } from './plan-restore.ts'

export interface PlanNode {
  readonly id: string
  /** 16 random hex digits that distinguish this node from others formatted with the same id. */
  readonly incarnation: string
  /** The node's initial `host:port`. */
  readonly address: string
  /** True if the node is one of the first voters of the metadata shard. */
  readonly voter: boolean
  /** The node's initial zone, which is also the default of `server start --zone`. */
  readonly zone?: string
}

export type NewNode = Pick<PlanNode, 'id' | 'address' | 'zone'>

/** A node that was added later, or a new incarnation that replaces one of the founding nodes. */
export interface JoinedNode {
  readonly id: string
  readonly incarnation: string
  readonly address: string
  /**
   * The id of the node's metadata replica, which starts as a learner. It is 0 until the cluster has
   * accepted the node.
   */
  readonly metadataReplicaId: number
  /** The index of the metadata entry that added this incarnation, or 0 if there is none yet. */
  readonly sinceIndex: number
}

/** The identity and address that other nodes need in order to connect to a node. */
export interface PlanMember {
  readonly nodeId: string
  readonly incarnation: string
  readonly address: string
}

export interface Members {
  /** The metadata index at which this list of members was current. */
  readonly index: number
  readonly nodes: readonly PlanMember[]
}

/** The certificate authority that signs the certificates of a cluster's nodes. */
export interface Authority {
  /**
   * The certificates that clients should trust, in PEM form and oldest first. There are several while the authority
   * is being replaced. Invariant: the last one belongs to `key`.
   */
  readonly certificates: readonly string[]
  /** The private key that signs new node certificates, in PEM form (PKCS#8). */
  readonly key: string
}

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

/** The maximum number of certificates in an authority. */
export const authoritiesMax = 8

export const nodesMax = 64
const votersMax = 5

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
  let found: unknown
  try {
    found = JSON.parse(text)
  } catch {
    // The parser's error is left out, because it quotes the text around the mistake, which may be a secret.
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', 'the plan is not JSON')
  }
  const fields = fieldsOf(found, 'content')
  const { formatVersion: version, clusterId, secret, nextSecret, nodes, locked } = fields
  if (version === undefined && ['user', 'token', 'nkeySeed'].some((name) => name in fields)) {
    const detail =
      'the file of --plan is a credentials file, which commands take with --credentials'
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
  }
  const formatVersion = levelIn(version)
  if (typeof version !== 'number') throw invalid('formatVersion', 'a number', version)
  if (formatVersion === undefined || formatVersion > latestLevel) {
    const known = `this version of quorate supports ${firstLevel} to ${latestLevel}`
    const detail = `the plan has version ${version}, but ${known}`
    throw new QuorateError('QUORATE_FORMAT_VERSION', detail)
  }
  if (!isHex(clusterId, 16)) throw invalid('clusterId', '16 lowercase hex digits', clusterId)
  // Leave the value out of the error, because even a damaged secret must not be printed.
  if (!isHex(secret, 64)) throw invalid('secret', '64 lowercase hex digits')
  if (nextSecret !== undefined && !isHex(nextSecret, 64))
    throw invalid('nextSecret', '64 lowercase hex digits')
  if (locked === true && formatVersion < accessLevel)
    throw invalid('formatVersion', `at least ${accessLevel} for a locked cluster`, formatVersion)
  const founders = parsePlanNodes(nodes)
  if (formatVersion < zonesLevel && founders.some(({ zone }) => zone !== undefined))
    throw invalid('formatVersion', `at least ${zonesLevel} for a plan with zones`, formatVersion)
  return {
    formatVersion,
    clusterId,
    secret,
    ...(nextSecret !== undefined && { nextSecret }),
    nodes: founders,
    ...parseJoined(fields['joined']),
    ...parseLeft(fields['left']),
    ...parseLocked(locked),
    ...parseRestore(fields['restore']),
    ...parseAuthority(fields['authority']),
  }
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

export function parseLocked(found: unknown): Pick<ClusterPlan, 'locked'> {
  if (found === undefined || found === false) return {}
  if (found !== true) throw invalid('locked', 'true or false', found)
  return { locked: true }
}

/** No error shows a value, because any of them might be the private key. */
function parseAuthority(found: unknown): Pick<ClusterPlan, 'authority'> {
  if (found === undefined) return {}
  if (!isJsonObject(found)) throw invalid('authority', 'a JSON object')
  const { certificates, key } = found
  const list: readonly unknown[] = Array.isArray(certificates) ? certificates : []
  const isCertificate = (each: unknown) => isPem(each, 'CERTIFICATE')
  if (list.length < 1 || list.length > authoritiesMax || !list.every(isCertificate))
    throw invalid('authority', `1 to ${authoritiesMax} certificates in PEM form`)
  if (!isPem(key, 'PRIVATE KEY')) throw invalid('authority', 'a private key in PEM form')
  return { authority: { certificates: list, key } }
}

/** Returns true if the value is exactly one PEM block with this label. */
function isPem(value: unknown, label: string): value is string {
  const block = new RegExp(`^-----BEGIN ${label}-----[A-Za-z0-9+/=\\s]+-----END ${label}-----\\s*$`)
  return typeof value === 'string' && block.test(value)
}

export function parseLeft(found: unknown): Pick<ClusterPlan, 'left'> {
  if (found === undefined) return {}
  if (!Array.isArray(found) || !found.every(isNodeId))
    throw invalid('nodes that left', 'an array with only node ids')
  return { left: found }
}

export function parseJoined(found: unknown): Pick<ClusterPlan, 'joined'> {
  if (found === undefined) return {}
  if (!Array.isArray(found) || found.length > nodesMax)
    throw invalid('joined nodes', `an array of at most ${nodesMax} nodes`)
  const joined = found.map(parseJoinedNode)
  if (new Set(joined.map(({ id }) => id)).size !== joined.length)
    throw invalid('joined node ids', 'each id only once')
  return { joined }
}

function parseJoinedNode(found: unknown): JoinedNode {
  const { metadataReplicaId: replica, sinceIndex } = fieldsOf(found)
  const node = parseMember(found)
  if (!isCount(replica) || !isCount(sinceIndex))
    throw invalid('joined node', 'whole numbers for metadataReplicaId and sinceIndex')
  return { ...node, metadataReplicaId: replica, sinceIndex }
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
  const { nodeId, incarnation, address } = (found ?? {}) as Record<string, unknown>
  return isNodeId(nodeId) && isHex(incarnation, 16) && isAddress(address)
}

export function parsePlanNodes(found: unknown): PlanNode[] {
  if (!Array.isArray(found) || found.length < 1 || found.length > nodesMax)
    throw invalid('nodes', `an array of 1 to ${nodesMax} nodes`)
  const nodes = found.map(parseNode)
  if (new Set(nodes.map((node) => node.id)).size !== nodes.length)
    throw invalid('node ids', 'each id only once')
  const voters = nodes.filter((node) => node.voter).length
  if (voters !== 1 && voters !== 3 && voters !== votersMax)
    throw invalid('number of voters', '1, 3 or 5', voters)
  return nodes
}

function parseNode(found: unknown): PlanNode {
  const { voter, zone } = fieldsOf(found)
  const node = parseMember(found)
  if (typeof voter !== 'boolean') throw invalid('voter', 'true or false', voter)
  if (zone === undefined) return { ...node, voter }
  if (typeof zone !== 'string' || !zonePattern.test(zone)) throw invalid('zone', zoneRule, zone)
  return { ...node, voter, zone }
}

function parseMember(found: unknown): Omit<PlanNode, 'voter' | 'zone'> {
  const { id, incarnation, address } = fieldsOf(found)
  if (!isNodeId(id)) throw invalid('node id', 'a string of 1 to 32 letters, digits and dashes', id)
  if (!isHex(incarnation, 16)) throw invalid('incarnation', '16 lowercase hex digits', incarnation)
  if (!isAddress(address)) throw invalid('address', 'HOST:PORT', address)
  return { id, incarnation, address }
}

export function isNodeId(value: unknown): value is string {
  return typeof value === 'string' && /^[A-Za-z0-9-]{1,32}$/.test(value)
}

function isAddress(value: unknown): value is string {
  return typeof value === 'string' && /^.{1,255}:\d{1,5}$/.test(value)
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0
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

function fieldsOf(found: unknown, what = 'node'): Readonly<Record<string, unknown>> {
  if (isJsonObject(found)) return found
  throw invalid(what, 'a JSON object', typeof found === 'string' ? undefined : found)
}

function invalid(what: string, expected: string, found?: unknown): QuorateError {
  const instead = found === undefined ? '' : `, but found ${shownJson(found)}`
  const detail = `the plan has no valid ${what}: expected ${expected}${instead}`
  return new QuorateError('QUORATE_INVALID_ARGUMENT', detail)
}
