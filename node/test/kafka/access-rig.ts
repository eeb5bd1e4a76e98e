// A Kafka connection with short forms of the requests about ACLs, SCRAM credentials and client quotas.

import { createHash, createHmac, pbkdf2Sync } from 'node:crypto'
import { expect } from 'vitest'
import type { AclBinding, AclFilter } from '../../src/handlers/kafka/acl-bindings.ts'
import type { RightsRig } from '../access/rights-rig.ts'
import { TopicsClient } from './topics-rig.ts'

// These codes are copied from Kafka's enums, and not from the tables under test.
const resourceTypes = { topic: 2, group: 3, cluster: 4, txn: 5, token: 6, user: 7 }
const operations = {
  ALL: 2,
  READ: 3,
  WRITE: 4,
  CREATE: 5,
  DELETE: 6,
  ALTER: 7,
  DESCRIBE: 8,
  CLUSTER_ACTION: 9,
  DESCRIBE_CONFIGS: 10,
  ALTER_CONFIGS: 11,
  IDEMPOTENT_WRITE: 12,
}
export const patternTypes = { ANY: 1, MATCH: 2, LITERAL: 3, PREFIXED: 4 }

/** Makes an ACL from a text such as `READ topic orders` or `READ topic app- PREFIXED`. */
export function acl(user: string, text: string): AclBinding {
  const [operation, type, resourceName = 'kafka-cluster', pattern = 'LITERAL'] = text.split(' ')
  return {
    resourceType: resourceTypes[type as 'topic'],
    resourceName,
    patternType: patternTypes[pattern as 'LITERAL'],
    principal: `User:${user}`,
    host: '*',
    operation: operations[operation as 'ALL'],
    permissionType: 3,
  }
}

export const anyAcl: AclFilter = {
  resourceType: 1,
  resourceName: null,
  patternType: 1,
  principal: null,
  host: null,
  operation: 1,
  permissionType: 1,
}

/** The code of a SCRAM mechanism. */
export const mechanisms = { 256: 1, 512: 2 }
type Bits = keyof typeof mechanisms

const saltedPasswords = new Map<string, Buffer>()

function salted(bits: Bits, password: string, salt: Buffer, iterations: number): Buffer {
  const key = [bits, password, salt.toString('hex'), iterations].join()
  const result =
    saltedPasswords.get(key) ?? pbkdf2Sync(password, salt, iterations, bits / 8, `sha${bits}`)
  saltedPasswords.set(key, result)
  return result
}

/** Salts a password as Kafka's Java client does, with 26 letters and digits. */
export function upsertion(name: string, bits: Bits, password: string, iterations = 4096) {
  const salt = Buffer.from(
    createHash('sha256')
      .update(bits + password)
      .digest('hex')
      .slice(0, 26),
  )
  const saltedPassword = salted(bits, password, salt, iterations)
  return { name, mechanism: mechanisms[bits], iterations, salt, saltedPassword }
}

export class AccessClient extends TopicsClient {
  /** Connects as a user of the rig, whose token is its name. */
  static as(rig: RightsRig, user: string, node = 'n1'): AccessClient {
    const client = new AccessClient(rig.cluster, node)
    expect(client.logIn(user, user)).toBe(0)
    return client
  }

  createAcls(...creations: AclBinding[]) {
    return this.request('CreateAcls', { creations }).results
  }

  acls(filter: Partial<AclFilter> = {}): AclBinding[] {
    const { errorCode, resources } = this.request('DescribeAcls', { ...anyAcl, ...filter })
    expect(errorCode).toBe(0)
    return resources.flatMap(({ acls, ...resource }) =>
      acls.map((each) => ({ ...resource, ...each })),
    )
  }

  /** Returns the ACLs that were deleted. */
  deleteAcls(filter: Partial<AclFilter>): AclBinding[] {
    const [result] = this.request('DeleteAcls', {
      filters: [{ ...anyAcl, ...filter }],
    }).filterResults
    expect(result!.errorCode).toBe(0)
    return result!.matchingAcls.map(
      ({ errorCode: _code, errorMessage: _message, ...binding }) => binding,
    )
  }

  setPasswords(...upsertions: ReturnType<typeof upsertion>[]) {
    return this.request('AlterUserScramCredentials', { deletions: [], upsertions }).results
  }

  deletePassword(name: string, bits: Bits) {
    const deletions = [{ name, mechanism: mechanisms[bits] }]
    return this.request('AlterUserScramCredentials', { deletions, upsertions: [] }).results
  }

  /** A null `user` is the default user, and a null value removes a quota. */
  setQuotas(user: string | null, values: Record<string, number | null>, validateOnly = false) {
    const ops = Object.entries(values).map(([key, value]) => ({
      key,
      value: value ?? 0,
      remove: value === null,
    }))
    const entries = [{ entity: [{ entityType: 'user', entityName: user }], ops }]
    return this.request('AlterClientQuotas', { entries, validateOnly }).entries
  }

  /** Begins a SCRAM login, and returns the node's challenge. */
  challenge(bits: Bits, user: string) {
    this.request('SaslHandshake', { mechanism: `SCRAM-SHA-${bits}` })
    const text = this.#exchange(`n,,n=${user},r=mine`)
    const [nonce, salt = '', iterations] = text.split(',').map((field) => field.slice(2))
    return { text, nonce, salt: Buffer.from(salt, 'base64'), iterations: Number(iterations) }
  }

  /** Returns true if the node accepts the password, and proves that it knows it too. */
  logInWithScram(bits: Bits, user: string, password: string): boolean {
    const { text, nonce, salt, iterations } = this.challenge(bits, user)
    const hmac = (key: Buffer, data: string) => createHmac(`sha${bits}`, key).update(data).digest()
    const secret = salted(bits, password, salt, iterations)
    const final = `c=biws,r=${nonce}`
    const signed = [`n=${user},r=mine`, text, final].join()
    const clientKey = hmac(secret, 'Client Key')
    const signature = hmac(createHash(`sha${bits}`).update(clientKey).digest(), signed)
    const proof = Buffer.from(clientKey.map((byte, index) => byte ^ signature[index]!))
    const serverFinal = `v=${hmac(hmac(secret, 'Server Key'), signed).toString('base64')}`
    return this.#exchange(`${final},p=${proof.toString('base64')}`) === serverFinal
  }

  #exchange(token: string): string {
    const { authBytes } = this.request('SaslAuthenticate', { authBytes: Buffer.from(token) })
    return Buffer.from(authBytes).toString()
  }
}
