// The parts of `quorate dev --secure`: the certificates of a new local cluster, and its user `admin`. This file is
// loaded only for a secure cluster, so that a plain `quorate dev` starts as fast as it can.

import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { ClusterPlan } from '@quorate/node/storage/folder/plan'
import { type CredentialsFile, callOperation, readCredentials } from '@quorate/protocol/private'
import { newCredential } from '../access/credential.ts'
import { credentialsFor } from '../access/credentials-file.ts'
import { listUsers, setUser } from '../access/requests.ts'
import { newAuthority } from '../common/authority.ts'
import {
  nodeCertificateOf,
  writeAuthorityFile,
  writeNodeCertificate,
} from '../common/certificate-files.ts'
import { withClient } from '../common/connection.ts'
import { jsonText } from '../common/output.ts'
import { replaceFile } from '../common/replace-file.ts'
import { ownerTarget } from './owner.ts'
import type { DevNode } from './processes.ts'

const name = 'admin'

export async function securedPlan(plan: ClusterPlan): Promise<ClusterPlan> {
  return { ...plan, locked: true, authority: await newAuthority(plan.clusterId) }
}

/** Writes `ca.pem` beside the plan, and `tls.pem` for each node. The nodes must be formatted. */
export async function writeCertificates(folder: string, plan: ClusterPlan): Promise<void> {
  writeAuthorityFile(join(folder, 'plan.json'), plan)
  for (const { id } of plan.nodes) {
    writeNodeCertificate(join(folder, id), await nodeCertificateOf(plan, id))
  }
}

/**
 * Makes sure that the user `admin` exists, and returns the path of its credentials file. The file keeps its password
 * and gets this run's addresses. If the file is unusable, the user is created again with a new password. `ready` is the
 * nodes that serve, of which there must be at least one.
 */
export async function provideAdmin(
  folder: string,
  nodes: readonly DevNode[],
  ready: readonly DevNode[],
): Promise<string> {
  const file = join(folder, 'admin.json')
  const kept = keptCredentials(file)
  await withClient(ownerTarget(folder, ready), async (client, { ca }) => {
    const write = (secret: object) => {
      const content = credentialsFor({ servers: addressesOf(nodes), ca }, name, {})
      replaceFile(file, jsonText({ ...content, ...secret }), { mode: 0o600 })
    }
    const exists = (await listUsers(client)).users.some((user) => user.name === name)
    if (exists && kept !== undefined) {
      const { servers: _servers, ca: _ca, ...login } = kept
      write(login)
      return
    }
    if (exists) await callOperation(client.admin, { verb: 'user-remove', body: { name } })
    const { verifier, secret } = newCredential({})
    write(secret)
    await setUser(client, { name, create: true, role: 'admin', credential: verifier })
  })
  return file
}

function keptCredentials(file: string): CredentialsFile | undefined {
  try {
    return readCredentials(file, { readFileSync, statSync })
  } catch {
    return undefined
  }
}

function addressesOf(nodes: readonly DevNode[]): string {
  return nodes.map(({ address }) => address).join(',')
}
