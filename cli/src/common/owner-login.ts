// Logs a command in as the owner, with the cluster secret from a cluster plan or from a node's data directory.
// The owner needs no password, so this is how the first admin is created and how a lost password is replaced.

import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { resolve } from 'node:path'
import type { ConnectOptions } from '@quorate/client'
import { ownerLogin } from '@quorate/node/access/owner'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { readIdentitySync } from '@quorate/node/storage/folder/identity'
import { certificatePath } from '@quorate/node/storage/folder/layout'
import { readMembersSync } from '@quorate/node/storage/folder/members-file'
import { authorityPem, membersOfPlan } from '@quorate/node/storage/folder/plan'
import { acceptedSecretsSync } from '@quorate/node/storage/folder/secret'
import { clusterIdField, QuorateError } from '@quorate/protocol'
import { type SecretLogin, secretLogin } from '@quorate/protocol/private'
import { isAuthorityOf } from './authority.ts'
import { certificatesIn } from './certificate-files.ts'
import { GuidedError } from './errors.ts'
import { folderError } from './folder-error.ts'
import { readPlanFile } from './plan-file.ts'
import type { TargetLogin, TargetOptions } from './target.ts'

/**
 * A plan without an authority may belong to nodes of an older version, which have no logins. The command then
 * connects without one, unless `mustLogIn` is true.
 */
export function planLogin(
  file: string,
  { mustLogIn, keepsDefaultServer }: Pick<TargetOptions, 'mustLogIn' | 'keepsDefaultServer'>,
): TargetLogin {
  const plan = readPlanFile(file)
  const { secret, nextSecret, authority, locked } = plan
  const secrets = nextSecret === undefined ? [secret] : [secret, nextSecret]
  const isOptional = !mustLogIn && authority === undefined && locked === undefined
  const login = secretsLogin(file, plan.clusterId, secrets, isOptional)
  const addresses = membersOfPlan(plan).nodes.map(({ address }) => address)
  const servers = keepsDefaultServer && authority === undefined ? undefined : addresses
  return { ...login, servers, ca: authorityPem(plan) }
}

/** Only reads the directory, so its node may be running. That node's address comes first. */
export function dataLogin(data: string, isRequired = false): TargetLogin {
  const [disk, folder] = [createNodeDisk(), resolve(data)]
  try {
    const { clusterId, nodeId, plan } = readIdentitySync(disk, folder)
    const secrets = acceptedSecretsSync(disk, folder)
    const isSecured = plan.locked === true || existsSync(certificatePath(folder))
    const { nodes } = readMembersSync(disk, folder) ?? membersOfPlan(plan)
    const servers = nodes
      .toSorted((one, other) => Number(other.nodeId === nodeId) - Number(one.nodeId === nodeId))
      .map(({ address }) => address)
    // A certificate that quorate has issued is followed by that of the cluster's authority.
    const ca = certificatesIn(certificatePath(folder)).find((each) =>
      isAuthorityOf(each, clusterId),
    )
    const login = secretsLogin(data, clusterId, secrets, !isRequired && !isSecured)
    return { ...login, servers, ca: ca?.toString() }
  } catch (error) {
    // The usual advice for a directory that holds no node is to format it, which is wrong here.
    const next = 'give the data directory of one node of the cluster, such as /var/lib/quorate/n1'
    throw new GuidedError(folderError(error, `--data ${data}`), { next })
  }
}

function secretsLogin(
  source: string,
  clusterId: string,
  secrets: readonly string[],
  isOptional: boolean,
): TargetLogin {
  const prove = ownerLogin(secrets, () => randomBytes(16).toString('hex'), isOptional)
  /** The cluster ids in the nodes' greetings. Nothing proves them, so they only explain a login that has failed. */
  const greetedIds = new Set<string>()
  const login: SecretLogin = (info, exporter) => {
    const id = info[clusterIdField]
    if (typeof id === 'string' && greetedIds.size < 2) greetedIds.add(id)
    return prove(info, exporter)
  }
  const wrongCluster = (error: unknown): QuorateError | undefined => {
    const isRefused = error instanceof QuorateError && error.code === 'QUORATE_AUTHENTICATION'
    const other = [...greetedIds].find((id) => id !== clusterId)
    if (!isRefused || other === undefined) return undefined
    const detail = `${source} belongs to cluster ${clusterId}, but a node that answered is in cluster ${other.slice(0, 64)}`
    return new QuorateError('QUORATE_WRONG_CLUSTER', detail)
  }
  return {
    kind: 'owner',
    login: { [secretLogin]: login } as ConnectOptions,
    source,
    clusterId,
    wrongCluster,
  }
}
