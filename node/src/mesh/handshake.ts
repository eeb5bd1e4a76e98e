// The handshake in which two nodes prove to each other that they belong to the same cluster. It does no IO. The
// dialling node proves that it knows the cluster secret in CONNECT, and the accepting node does so in a second INFO.
// Each proof is an HMAC-SHA-256 over both nonces and the sender's identity, so it cannot be replayed, reflected to its
// sender or used with another node. Over TLS, the proofs also cover the session's exporter value, which differs at the
// two ends if somebody is between them. Certificates therefore need no verification. Without TLS, the handshake keeps
// unknown nodes out, but does not prevent tampering with a connection.
//
//   door:   INFO    {…, nonce}
//   both:   the TLS handshake, if that INFO offers it
//   dialer: CONNECT {…, quorate_mesh: MeshHello}
//   door:   INFO    {…, quorate_mesh: MeshAnswer}    or -ERR 'QUORATE_…: text' and the end
//
// A node that refuses a proven hello sends its answer all the same, as `quorate_refusal` in an INFO before the -ERR.
// Nothing proves the text of an -ERR, and the dialling node must be able to trust that it is out of date.
//
// Both nodes also send their feature levels (level.ts) and the age of their data directory
// (node-age.ts), which reveals a directory that was restored from a copy. The main proof covers
// neither, so that the oldest version, which does not know them, can still verify it. The levels
// have a proof of their own, and so has the age. A node that proves the feature level `accessLevel`
// must also prove its age and use TLS where it is offered, so neither can be stripped on the way.
// The histories of the data directories (folder-history.ts) have a proof of their own as well.
import { QuorateError } from '@quorate/protocol'
import { accessLevel, Mismatch, matches, readValue, s } from '@quorate/protocol/private'
import type { ClusterSecrets } from '../access/owner.ts'
import { equalSecrets, signClaims } from '../access/verifiers.ts'
import { firstLevel } from '../limits/level.ts'
import { outOfDateText } from '../text/out-of-date.ts'
import { type HistoryClaim, historyClaimIn } from './folder-history.ts'

/** The version of the handshake, frames and items. All nodes of a cluster must use the same one. */
export const meshVersion = 1

/**
 * The channels between two nodes, each with its own links. `core` carries NATS core messaging. If a
 * peer does not offer `core`, that traffic uses `bulk`.
 */
export const meshChannels = ['control', 'bulk', 'core'] as const
export type MeshChannel = (typeof meshChannels)[number]
/** The name of the field, in the handshake's first INFO line, that lists the channels a node accepts. */
export const channelsField = 'quorate_channels'
/** The name of the field of INFO that carries the answer to a hello which is proven but refused. */
export const refusalField = 'quorate_refusal'

export interface MeshLevels {
  /** The highest feature level that the node can read and agrees to use. */
  readonly level: number
  /**
   * The feature level of the node's data directory. The node must send nothing to a peer whose
   * `level` is lower than this.
   */
  readonly folderLevel: number
}

/** The identity that this node presents in a handshake. */
export interface MeshSelf {
  readonly clusterId: string
  /** The secrets that all nodes of the cluster share. They are never sent in a handshake. */
  readonly secrets: ClusterSecrets
  /** Returns true if this node has a certificate, so that its door offers TLS. The default is false. */
  offersTls?(): boolean
  /** True if this node must not speak to a peer without TLS. */
  readonly requiresTls?: boolean
  readonly nodeId: string
  readonly incarnation: string
  /** The boot id, which changes with each start. */
  readonly session: number
  /** The `host:port` at which peers reach this node. */
  readonly address: string
  /** Returns the current feature levels, which can rise while the node runs. */
  levels(): MeshLevels
  /** This node's version, for error messages that tell an operator to upgrade. */
  readonly version: string
  /**
   * Provides the age counters that reveal a data directory restored from a copy. If it is absent,
   * ages are neither sent nor compared.
   */
  readonly ages?: FolderAges
  /** Provides and judges the histories of data directories. If it is absent, they are neither sent nor compared. */
  readonly histories?: FolderHistories
}

export interface FolderHistories {
  claimFor(nodeId: string): HistoryClaim
  /**
   * Receives each claim that a peer has proven, with the peer's boot id. Returns the reason why there must be no link, if
   * there is one. See `judgeAnswer` for the meaning of `ageAtRenewal`.
   */
  heard(claim: HistoryClaim, bootId: number, ageAtRenewal?: number): string | undefined
}

/**
 * Provides the age counters of data directories (age-file.ts). A counter only rises, so a lower
 * value reveals a directory that was restored from a copy.
 */
export interface FolderAges {
  own(): number
  /** Returns the highest age seen for this incarnation, or 0 if none has been seen. */
  of(nodeId: string, incarnation: string): number
}

/** The claims that the oldest versions neither send nor prove. */
interface LinkClaims {
  /** The age counter of the sender's data directory (age-file.ts). It is absent if the sender does not know it. */
  readonly age?: number
  /**
   * The nonce of an earlier hello whose connection this one takes over. The dialling node sends it only once the
   * accepting node has read every frame of that connection, so nothing has been lost (peer-link.ts).
   */
  readonly continues?: string
}

/** The `quorate_mesh` field of CONNECT, which the dialling node sends. */
export interface MeshHello extends MeshAnswer {
  readonly address: string
  /** The id of the node being dialled, so that a wrong address cannot result in a link to a different node. */
  readonly target: string
  readonly channel: MeshChannel
  readonly nonce: string
}

/** The `quorate_mesh` field of the second INFO, which the accepting node sends. */
export interface MeshAnswer extends MeshLevels, LinkClaims {
  readonly version: number
  readonly clusterId: string
  readonly nodeId: string
  readonly incarnation: string
  readonly session: number
  readonly proof: string
  /** The HMAC that authenticates `level` and `folderLevel`. It is empty if the peer sends no levels. */
  readonly levelProof: string
  /** The HMAC that authenticates `age` and `continues`. It is empty if the peer's version does not know it. */
  readonly linkProof: string
  /** A `HistoryClaim`, exactly as it was sent. It is absent if the sender's version does not know it. */
  readonly history?: unknown
  /** The HMAC that authenticates `history`. */
  readonly historyProof?: string
}

/** How an established link was authenticated. */
export interface PeerLinkSecurity {
  /** The secret that both ends have proven. */
  readonly secret: string
  readonly isEncrypted: boolean
}

/** The minimum length of a nonce. Shorter ones could repeat. */
const nonceLengthMin = 16
/**
 * The valid form of a text field in the handshake. These fields appear in logs and errors, so only
 * printable ASCII without spaces or quotes is allowed.
 */
const claimText = s.matching(/^[!#-&(-~]{1,256}$/, 'printable ASCII')
const nonceSchema = s.refined(claimText, { minLength: nonceLengthMin })
const proofOrEmpty = s.withDefault(s.anyOf(claimText, s.oneOf('')), '')
/** A peer that sends no feature level is at the first one. */
const levelSchema = s.withDefault(s.refined(s.positive, { nullable: true }), firstLevel)
const answerSchema = s.inline({
  clusterId: claimText,
  nodeId: claimText,
  incarnation: claimText,
  session: s.between(1, 0xffff_ffff),
  proof: claimText,
  level: levelSchema,
  folderLevel: levelSchema,
  levelProof: proofOrEmpty,
  age: s.optional(s.lenient(s.integer)),
  continues: s.optional(s.lenient(claimText)),
  linkProof: proofOrEmpty,
  history: s.optional(s.anything),
  historyProof: s.optional(s.lenient(claimText)),
})
const helloSchema = s.inline({
  address: claimText,
  target: claimText,
  channel: s.oneOf(...meshChannels),
  nonce: nonceSchema,
})

/** `exporter` is the exporter value of the connection's TLS session, or empty without TLS. */
export function makeHello(
  self: MeshSelf,
  target: string,
  channel: MeshChannel,
  nonce: string,
  doorNonce: string,
  exporter = '',
  continues?: string,
): MeshHello {
  const { clusterId, nodeId, incarnation, session: bootId, address } = self
  const claims = { version: meshVersion, clusterId, nodeId, incarnation, session: bootId, address }
  const hello = { ...claims, target, channel, nonce, ...(continues !== undefined && { continues }) }
  const secret = self.secrets.proven()
  return proven(self, target, secret, hello, helloProof(secret, hello, doorNonce, exporter))
}

function proven<Claims>(
  self: MeshSelf,
  receiver: string,
  secret: string,
  claims: Claims,
  proof: string,
): Claims & Pick<MeshAnswer, Told> {
  const { level, folderLevel } = self.levels()
  const levelProof = levelProofOf(secret, { proof, level, folderLevel })
  const age = self.ages === undefined ? {} : { age: self.ages.own() }
  const told = { ...claims, proof, level, folderLevel, levelProof, ...age }
  const history = self.histories?.claimFor(receiver)
  return {
    ...told,
    linkProof: linkProofOf(secret, told),
    ...(history && { history, historyProof: historyProofOf(secret, { proof, history }) }),
  }
}

/** Returns the secret that a hello proves, or undefined if it proves none that this node accepts. */
export function secretOf(
  self: MeshSelf,
  hello: MeshHello,
  doorNonce: string,
  exporter: string,
): string | undefined {
  return self.secrets
    .accepted()
    .find((secret) => isProof(secret, hello, helloProof(secret, hello, doorNonce, exporter)))
}

/**
 * Verifies a hello on the accepting side. `incarnationOf` returns a node's registered incarnation. The version and the
 * cluster id are checked before the proof, so that a node of another cluster is told so instead of getting an error
 * about the secret.
 */
export function judgeHello(
  self: MeshSelf,
  incarnationOf: (nodeId: string) => string | undefined,
  claimed: unknown,
  doorNonce: string,
  exporter = '',
): MeshHello | QuorateError {
  const version = versionOf(claimed)
  if (version !== meshVersion) return otherVersion(version)
  const hello = readHello(claimed)
  if (hello === undefined) return new QuorateError('QUORATE_INVALID_REQUEST', 'mesh handshake')
  if (hello.clusterId !== self.clusterId) return otherCluster(self, hello.clusterId)
  const isProven = secretOf(self, hello, doorNonce, exporter) !== undefined
  if (!isProven || doorNonce.length < nonceLengthMin) return notProven(hello.nodeId, exporter)
  const unencrypted = exporter === '' ? plainProblem(self, hello) : undefined
  if (unencrypted !== undefined) return unencrypted
  if (hello.target !== self.nodeId) {
    return new QuorateError('QUORATE_WRONG_NODE', `this is ${self.nodeId}, not ${hello.target}`)
  }
  const forked = historyProblem(self, hello)
  if (forked !== undefined) return forked
  const registered = hello.nodeId === self.nodeId ? undefined : incarnationOf(hello.nodeId)
  if (registered !== hello.incarnation) return otherIncarnation(hello, registered)
  return ageProblem(self, hello) ?? levelProblem(self, hello) ?? hello
}

/** Returns an error if this node must not accept the hello on a connection without TLS. */
function plainProblem(self: MeshSelf, { nodeId, level }: MeshHello): QuorateError | undefined {
  if (level >= accessLevel && self.offersTls?.() === true) {
    const detail = `${nodeId} did not use the TLS that ${self.nodeId} offers; if this repeats, something between them removes the offer`
    return new QuorateError('QUORATE_PERMISSION', detail)
  }
  if (self.requiresTls !== true) return undefined
  const detail = `${self.nodeId} requires TLS, but ${nodeId} connected without it; upgrade ${nodeId}, or start ${self.nodeId} with --insecure`
  return new QuorateError('QUORATE_PERMISSION', detail)
}

/** Answers a hello with the secret that it proved. It must have proven one. */
export function makeAnswer(
  self: MeshSelf,
  hello: MeshHello,
  doorNonce: string,
  exporter = '',
): MeshAnswer {
  const secret = secretOf(self, hello, doorNonce, exporter)
  if (secret === undefined) throw new Error('only a proven hello is answered')
  const { clusterId, nodeId, incarnation, session: bootId } = self
  const answer = { version: meshVersion, clusterId, nodeId, incarnation, session: bootId }
  const proof = answerProof(secret, answer, hello, doorNonce, exporter)
  return proven(self, hello.nodeId, secret, answer, proof)
}

/**
 * Verifies the accepting node's answer to our hello. Returns the answer, or an error if the link must be refused.
 *
 * `ageAtRenewal` is given if the hello renews a link, and is the peer's age as it was known when the hello was sent. The
 * answer is compared with that age, because the announcement of a higher one can overtake it on another link. A refusal
 * would then break the link, since the peer has already closed the old connection.
 */
export function judgeAnswer(
  self: MeshSelf,
  registeredIncarnation: string,
  hello: MeshHello,
  claimed: unknown,
  doorNonce: string,
  exporter = '',
  ageAtRenewal?: number,
): MeshAnswer | QuorateError {
  const version = versionOf(claimed)
  if (version !== meshVersion) return otherVersion(version)
  const answer = readAnswer(claimed)
  if (answer === undefined)
    return new QuorateError('QUORATE_INVALID_REQUEST', 'the mesh handshake is malformed')
  if (answer.clusterId !== self.clusterId) return otherCluster(self, answer.clusterId)
  const secret = secretOf(self, hello, doorNonce, exporter)
  const isProven =
    secret !== undefined &&
    isProof(secret, answer, answerProof(secret, answer, hello, doorNonce, exporter))
  if (!isProven) return notProven(answer.nodeId, exporter)
  if (answer.nodeId !== hello.target) {
    return new QuorateError(
      'QUORATE_WRONG_NODE',
      `expected ${hello.target}, but ${answer.nodeId} answered`,
    )
  }
  const forked = historyProblem(self, answer, ageAtRenewal)
  if (forked !== undefined) return forked
  if (answer.incarnation !== registeredIncarnation) {
    return otherIncarnation(answer, registeredIncarnation)
  }
  return ageProblem(self, answer, ageAtRenewal) ?? levelProblem(self, answer) ?? answer
}

/** Returns true if the hello comes from `server format`, which only asks what this node knows. */
export function isQuestion({ history }: MeshHello): boolean {
  return historyClaimIn(history)?.isQuestion === true
}

/** Passes a proven history to this node, and returns an error if it does not fit what this node has seen. */
function historyProblem(
  { histories }: MeshSelf,
  peer: MeshAnswer,
  ageAtRenewal?: number,
): QuorateError | undefined {
  const claim = historyClaimIn(peer.history)
  if (claim === undefined) return undefined
  const reason = claim.isQuestion
    ? `${peer.nodeId} is being formatted, and has only asked whether it has run before`
    : histories?.heard(claim, peer.session, ageAtRenewal)
  return reason === undefined ? undefined : new QuorateError('QUORATE_WRONG_NODE', reason)
}

/**
 * Returns an error if the peer's age counter is lower than one seen before. That means that its
 * data directory has lost votes and acknowledged writes. A peer that sends no history is judged only by this.
 */
function ageProblem(
  { ages, nodeId: self }: MeshSelf,
  peer: LinkClaims & { readonly nodeId: string; readonly incarnation: string },
  ageAtRenewal?: number,
): QuorateError | undefined {
  const { nodeId, incarnation, age } = peer
  if (age === undefined || ages === undefined) return undefined
  if (age >= (ageAtRenewal ?? ages.of(nodeId, incarnation))) return undefined
  return new QuorateError('QUORATE_WRONG_NODE', outOfDateText(nodeId, self))
}

/** Returns an error unless each of the two nodes can read the feature level of the other's data directory. */
function levelProblem(
  self: MeshSelf,
  peer: MeshLevels & { readonly nodeId: string },
): QuorateError | undefined {
  const { level, folderLevel } = self.levels()
  const behind = (nodeId: string, its: number, wanted: number, start: string): QuorateError => {
    const known = `${nodeId} knows level ${its}, the cluster is at ${wanted}`
    return new QuorateError('QUORATE_UNSUPPORTED', `${known}: start ${nodeId} with ${start}`)
  }
  if (peer.level < folderLevel) {
    return behind(peer.nodeId, peer.level, folderLevel, `quorate ${self.version} or later`)
  }
  if (level >= peer.folderLevel) return undefined
  return behind(self.nodeId, level, peer.folderLevel, `the version of ${peer.nodeId}`)
}

/** Returns the nonce of the first INFO, or undefined if it is missing or not usable. */
export function doorNonceOf(info: Readonly<Record<string, unknown>>): string | undefined {
  const nonce = info['nonce']
  return matches(nonceSchema, nonce) ? nonce : undefined
}

/** Returns true if the node that sent this first INFO has a channel for core messaging. */
export function takesCore(info: Readonly<Record<string, unknown>>): boolean {
  const channels = info[channelsField]
  return Array.isArray(channels) && channels.includes('core')
}

/** Returns true if the node that sent this first INFO can upgrade the connection to TLS. */
export function offersTls(info: Readonly<Record<string, unknown>>): boolean {
  return info['tls_available'] === true || info['tls_required'] === true
}

type Told =
  | 'proof'
  | 'levelProof'
  | 'linkProof'
  | 'history'
  | 'historyProof'
  | keyof MeshLevels
  | keyof LinkClaims

/** Returns the claim that binds a proof to a TLS session. Without TLS there is none, as in the oldest versions. */
function sessionClaim(exporter: string): readonly string[] {
  return exporter === '' ? [] : [exporter]
}

function helloProof(
  secret: string,
  hello: Omit<MeshHello, Told>,
  doorNonce: string,
  exporter: string,
): string {
  const { version, clusterId, nodeId, incarnation, session: bootId, address } = hello
  const { target, channel, nonce } = hello
  const claims = [version, clusterId, nodeId, incarnation, bootId, address, target, channel]
  return signClaims(secret, [
    'quorate mesh hello',
    doorNonce,
    nonce,
    ...claims,
    ...sessionClaim(exporter),
  ])
}

function answerProof(
  secret: string,
  answer: Omit<MeshAnswer, Told>,
  hello: MeshHello,
  doorNonce: string,
  exporter: string,
): string {
  const { version, clusterId, nodeId, incarnation, session: bootId } = answer
  const claims = [version, clusterId, nodeId, incarnation, bootId]
  return signClaims(secret, [
    'quorate mesh answer',
    doorNonce,
    hello.nonce,
    hello.proof,
    ...claims,
    ...sessionClaim(exporter),
  ])
}

/**
 * Computes the HMAC of the feature levels. Its input includes the main proof, so it also covers
 * both nonces and the node's identity.
 */
function levelProofOf(
  secret: string,
  { proof, level, folderLevel }: MeshLevels & { readonly proof: string },
): string {
  return signClaims(secret, ['quorate mesh level', proof, level, folderLevel])
}

function linkProofOf(
  secret: string,
  { proof, age, continues }: LinkClaims & { readonly proof: string },
): string {
  return signClaims(secret, ['quorate mesh link', proof, age ?? '', continues ?? ''])
}

function historyProofOf(
  secret: string,
  { proof, history }: Pick<MeshAnswer, 'proof' | 'history'>,
): string {
  return signClaims(secret, ['quorate mesh history', proof, JSON.stringify(history)])
}

function isProof(secret: string, claimed: MeshAnswer, wanted: string): boolean {
  if (!equalSecrets(claimed.proof, wanted)) return false
  const { history, historyProof = '' } = claimed
  if (history !== undefined && !equalSecrets(historyProof, historyProofOf(secret, claimed)))
    return false
  const isLinkProven =
    claimed.linkProof === ''
      ? claimed.level < accessLevel && claimed.continues === undefined
      : equalSecrets(claimed.linkProof, linkProofOf(secret, claimed))
  if (!isLinkProven) return false
  return claimed.levelProof === ''
    ? claimed.level === firstLevel && claimed.folderLevel === firstLevel
    : equalSecrets(claimed.levelProof, levelProofOf(secret, claimed))
}

function versionOf(claimed: unknown): unknown {
  return Object(claimed).version
}

/** Returns what a hello claims, without verifying it, or undefined if it is malformed. */
export function readHello(claimed: unknown): MeshHello | undefined {
  const [common, hello] = [readAnswer(claimed), readValue(helloSchema, claimed)]
  return common === undefined || hello instanceof Mismatch ? undefined : { ...common, ...hello }
}

function readAnswer(claimed: unknown): MeshAnswer | undefined {
  const answer = readValue(answerSchema, claimed)
  if (answer instanceof Mismatch) return undefined
  // A history without its proof is dropped.
  const { history, ...claims } = answer
  return { version: meshVersion, ...claims, ...(claims.historyProof !== undefined && { history }) }
}

function otherVersion(version: unknown): QuorateError {
  const there = typeof version === 'number' ? String(version) : 'none'
  const detail = `mesh version ${there} of the other node, ${meshVersion} here`
  return new QuorateError('QUORATE_UNSUPPORTED', detail)
}

function otherCluster(self: MeshSelf, clusterId: string): QuorateError {
  return new QuorateError('QUORATE_WRONG_CLUSTER', `${clusterId} there, ${self.clusterId} here`)
}

function notProven(nodeId: string, exporter: string): QuorateError {
  const orRelay = exporter === '' ? '' : ', or a proxy between the nodes terminates TLS'
  return new QuorateError(
    'QUORATE_PERMISSION',
    `${nodeId} did not prove the cluster secret${orRelay}`,
  )
}

function otherIncarnation(
  claim: { readonly nodeId: string; readonly incarnation: string },
  registered: string | undefined,
): QuorateError {
  const { nodeId, incarnation } = claim
  const known = registered === undefined ? 'is not registered' : `is registered as ${registered}`
  return new QuorateError('QUORATE_WRONG_NODE', `${nodeId} ${incarnation} ${known}`)
}
