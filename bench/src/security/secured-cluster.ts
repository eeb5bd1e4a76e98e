// Runs three nodes that can be locked and opened again while they run, and checks that they really are in the
// state that a measurement claims.
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type Client, connect, topic } from '@quorate/client'
import {
  type LocalNode,
  ownerOptions,
  PlannedCluster,
  quorate,
  type RawLogin,
} from '@quorate/cluster-tests'
import type { PlannedOptions } from '@quorate/laboratory/self-test/processes/planned-cluster'
import { tokenVerifier } from '@quorate/node/access/verifiers'
import { QuorateError } from '@quorate/protocol'
import {
  callOperation,
  type Grant,
  ownerName,
  type UserSetRequest,
} from '@quorate/protocol/private'
import { smallRetention } from '../write-load.ts'

export const topicName = 'bench'
export const partitions = 6
const forbiddenTopic = 'forbidden'

/** A user can have 100 grants. Only the last one matches, and the others are patterns, which cost most to compare. */
const grants: Grant[] = [
  ...Array.from({ length: 99 }, (_unused, index) => `app${index}.*.events`),
  topicName,
].map((on) => ({ right: 'produce', on }))

/** One row of a node's `/connz` page. */
export interface Connection {
  readonly cid: number
  readonly in_msgs: number
  readonly tls_version?: string
  readonly authorized_user?: string
}

export class SecuredCluster implements AsyncDisposable {
  readonly cluster: PlannedCluster
  /** The certificate of the cluster's authority, or undefined if the cluster has no TLS. */
  readonly #ca: string | undefined
  /** The owner logs in with the cluster secret, so it can lock a cluster that has no users. */
  readonly #owner: Client
  /** `sender` makes the load, and `observer` reads `/connz`. Both users exist only while the cluster is locked. */
  readonly #tokens = { sender: randomHex(), observer: randomHex() }
  #isLocked = false

  private constructor(cluster: PlannedCluster, ca: string | undefined, owner: Client) {
    this.cluster = cluster
    this.#ca = ca
    this.#owner = owner
  }

  /** Starts an open cluster, and creates its topics. */
  static async start({
    tls,
    ...options
  }: { readonly tls: boolean } & PlannedOptions): Promise<SecuredCluster> {
    const cluster = await PlannedCluster.format(options)
    try {
      const ca = tls ? await issueCertificates(cluster) : undefined
      for (const node of cluster.nodes) node.start()
      for (const node of cluster.nodes) await cluster.ready(node)
      const client = await cluster.connect()
      await client.admin.createTopic(topicName, { partitions, replicas: 3, ...smallRetention })
      await client.admin.createTopic(forbiddenTopic, { partitions: 1, replicas: 3 })
      await client.close()
      return new SecuredCluster(cluster, ca, await connect(cluster.servers, ownerOptions(cluster)))
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  /** The login and the TLS setting with which the load must connect now. */
  get login(): RawLogin {
    return {
      ...(this.#isLocked && { token: this.#tokens.sender }),
      ...(this.#ca !== undefined && { ca: this.#ca }),
    }
  }

  /** The owner's access to the cluster. */
  get admin(): Client['admin'] {
    return this.#owner.admin
  }

  /** Creates a further user, and returns its token. */
  async addUser(name: string, rights: Pick<UserSetRequest, 'grant' | 'quota'>): Promise<string> {
    const token = randomHex()
    const body = { name, create: true, credential: tokenVerifier(token), ...rights }
    const { unconfirmed } = await callOperation(this.admin, { verb: 'user-set', body })
    demand(unconfirmed.length === 0, `${unconfirmed[0]} did not confirm a new user`)
    return token
  }

  connect(): Promise<Client> {
    const { ca, ...login } = this.login
    return connect(this.cluster.servers, { ...login, tls: ca === undefined ? false : { ca } })
  }

  /** Creates the users and locks the cluster, or unlocks it and removes them. */
  async setLocked(locked: boolean): Promise<void> {
    if (locked === this.#isLocked) return
    const { admin } = this.#owner
    const users = Object.entries(this.#tokens).map(([name, token]) => {
      if (!locked) return callOperation(admin, { verb: 'user-remove', body: { name } })
      const rights = name === 'sender' ? { grant: grants } : { role: 'monitor' as const }
      const body = { name, create: true, credential: tokenVerifier(token), ...rights }
      return callOperation(admin, { verb: 'user-set', body })
    })
    const lock = callOperation(admin, { verb: 'lock', body: { locked, force: true } })
    const late = (await Promise.all([...users, lock])).flatMap(({ unconfirmed }) => unconfirmed)
    demand(late.length === 0, `${late[0]} did not confirm a change of the users or the lock`)
    this.#isLocked = locked
  }

  /** Returns the connections of the load, by node and connection id. */
  async connections(): Promise<Map<string, Connection>> {
    const headers = this.#isLocked ? { authorization: `Bearer ${this.#tokens.observer}` } : {}
    const found = new Map<string, Connection>()
    for (const { id, http } of this.cluster.nodes) {
      const response = await fetch(`http://${http}/connz`, { headers })
      demand(response.ok, `${id} answered /connz with the status ${response.status}`)
      const { connections } = (await response.json()) as { connections: Connection[] }
      for (const each of connections) {
        if (each.authorized_user !== ownerName) found.set(`${id} ${each.cid}`, each)
      }
    }
    return found
  }

  /** Throws unless the nodes treat `client` and the load's other connections as `claim` says. */
  async verify(
    client: Client,
    claim: { readonly locked: boolean; readonly tls: boolean },
  ): Promise<void> {
    const { users } = await callOperation(this.#owner.admin, { verb: 'user-list', body: {} })
    const sender = users.find(({ name }) => name === 'sender')
    if (claim.locked) {
      const isLast = sender?.grants.findIndex(({ on }) => on === topicName) === grants.length - 1
      demand(isLast, `the matching grant is not the last of ${grants.length}`)
    } else demand(users.length === 0, 'the open cluster has users')
    const isRefused = await refusesForbiddenSend(client)
    demand(
      isRefused === claim.locked,
      `a send without a grant was ${isRefused ? 'refused' : 'stored'}`,
    )
    const wrongTls = claim.tls ? 'does not use TLS' : 'uses TLS'
    const connections = await this.connections()
    demand(connections.size > 0, 'the nodes show no connection of the load')
    for (const [name, { tls_version, authorized_user }] of connections) {
      demand((tls_version !== undefined) === claim.tls, `the connection ${name} ${wrongTls}`)
      demand(authorized_user === sender?.name, `the connection ${name} has the wrong user`)
    }
    for (const node of this.cluster.nodes) {
      const links = linksOverTls(node)
      demand(links.length > 0, `${node.id} has logged no link to another node`)
      demand(!links.includes(!claim.tls), `a link of ${node.id} to another node ${wrongTls}`)
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#owner.close({ signal: AbortSignal.abort() }).catch(() => {})
    await this.cluster.stop()
  }
}

/** Gives each node a certificate, and returns the certificate of their authority. */
async function issueCertificates({ planFile, nodes, folder }: PlannedCluster): Promise<string> {
  const cert = async (...words: string[]): Promise<void> => {
    const { exitCode, stderr } = await quorate(['cert', ...words, '--plan', planFile])
    if (exitCode !== 0) throw new Error(`quorate cert ${words.join(' ')}: ${stderr}`)
  }
  await cert('authority')
  await Promise.all(nodes.map(({ data }) => cert('issue', '--data', data)))
  return readFileSync(join(folder, 'ca.pem'), 'utf8')
}

async function refusesForbiddenSend(client: Client): Promise<boolean> {
  await using producer = client.producer()
  try {
    await producer.send(topic(forbiddenTopic, { codec: 'bytes' }), new Uint8Array(1))
    return false
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'QUORATE_PERMISSION') return true
    throw error
  }
}

/** Returns, for each link that the node has ever dialled, whether it used TLS. */
function linksOverTls(node: LocalNode): boolean[] {
  const opened = node.events().filter(({ event }) => event === 'mesh.link-up')
  return opened.map(({ detail }) => detail === 'over TLS')
}

function demand(condition: boolean, problem: string): void {
  if (!condition) throw new Error(`${problem}, so this is no result`)
}

function randomHex(): string {
  return randomBytes(16).toString('hex')
}
