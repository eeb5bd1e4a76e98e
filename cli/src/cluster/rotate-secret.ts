// `quorate cluster rotate-secret` replaces the cluster secret while the cluster runs. The new secret is saved in the
// cluster plan before any node learns it, so the plan can always log in, and an interrupted run is finished by
// running the command again. handlers/access/secret.ts serves the three rounds.

import { randomBytes } from 'node:crypto'
import { ownerLogin } from '@quorate/node/access/owner'
import { type ClusterPlan, membersOfPlan } from '@quorate/node/storage/folder/plan'
import { isLoopback, parseAddress } from '@quorate/node/text/address'
import { counted } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { callOperation, type SecretLogin, secretLogin } from '@quorate/protocol/private'
import type { CliCommand } from '../common/command.ts'
import { type ClientOptions, targetFlags, withTarget } from '../common/connection.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { printResult } from '../common/output.ts'
import { readPlanFile, requiredPlanFile, writePlanFile } from '../common/plan-file.ts'
import { withPlanLock } from '../common/plan-lock.ts'
import { type Target, withLoginAdvice } from '../common/target.ts'

export function addRotateSecret(cluster: CliCommand): void {
  cluster
    .command('rotate-secret')
    .clientOptions()
    .description(
      'replace the cluster secret on all nodes and in the plan file, while the cluster runs',
    )
    .planOption('the cluster plan file, which this command updates')
    .example('quorate cluster rotate-secret --plan plan.json')
    .action(runRotateSecret)
}

const progress = {
  accept: 'all nodes accept the new secret',
  prove: 'all nodes prove the new secret',
  forget: 'all nodes have reconnected, and refuse the old secret',
} as const
type Round = keyof typeof progress

const unencrypted = 'the node offers no TLS, and the new secret must not travel unencrypted'

async function runRotateSecret(options: ClientOptions): Promise<void> {
  const file = requiredPlanFile(options)
  const nodes = await withTarget(options, (target) => {
    if (target.source !== file) {
      throw new UsageError(
        'rotate-secret logs in with the cluster plan; leave out --credentials and --data',
      )
    }
    return withPlanLock(file, () => rotate(file, target, options))
  })
  const text = `rotated the cluster secret on ${counted(nodes, 'node')}, and saved it in ${file}`
  printResult(options.output, { nodes }, text)
  process.stderr.write(
    `next: replace every copy of ${file}, because the copies can no longer log in\n`,
  )
}

/** Returns the number of nodes. */
async function rotate(file: string, target: Target, options: ClientOptions): Promise<number> {
  const found = readPlanFile(file)
  const secret = found.nextSecret ?? randomBytes(32).toString('hex')
  if (found.nextSecret !== undefined) {
    process.stderr.write(
      `note: this finishes an earlier rotation; if ${file} may have leaked since that began, run this command once more\n`,
    )
  }
  // The plan is read again for each change, because older versions of other commands do not take the lock.
  const save = (secrets: Pick<ClusterPlan, 'secret' | 'nextSecret'>): void => {
    const { nextSecret: _dropped, ...plan } = readPlanFile(file)
    writePlanFile(file, { ...plan, ...secrets })
  }
  const login = encryptedLogin([found.secret, secret], found, target)
  const run = (round: Round, connected?: () => void) =>
    runRound(target, login, { round, secret }, targetFlags(options), connected)
  // A plan that cannot log in is left as it is.
  await run('accept', () => save({ secret: found.secret, nextSecret: secret }))
  await run('prove')
  // A node that is formatted from now on must prove the new secret. `nextSecret` stays to mark the unfinished run.
  save({ secret, nextSecret: secret })
  const nodes = await run('forget')
  save({ secret })
  return nodes
}

/** Each round has a connection of its own, because a login with the old secret ends in the last round. */
async function runRound(
  target: Target,
  login: SecretLogin,
  body: { readonly round: Round; readonly secret: string },
  flags: string,
  connected?: () => void,
): Promise<number> {
  const { connect } = await import('@quorate/client')
  const settings = { ...target.login, ...target.via, [secretLogin]: login }
  const client = await connect(target.servers, settings).catch((error: unknown) => {
    // The client reports the login's refusal as a failed connection, and the advice for that would mislead.
    if (!String(error).includes(unencrypted)) throw withLoginAdvice(error, target)
    throw new GuidedError(error, {
      next: 'give every node a certificate, with quorate cert authority and quorate cert issue',
    })
  })
  try {
    connected?.()
    const { nodes } = await callOperation(client.admin, { verb: 'secret', body }).catch(
      (error: unknown) => Promise.reject(withRepeatAdvice(error, flags)),
    )
    process.stderr.write(`${progress[body.round]}\n`)
    return nodes
  } finally {
    await client.close()
  }
}

function withRepeatAdvice(error: unknown, flags: string): GuidedError {
  const next = `the cluster keeps working; once the cause is fixed, finish with quorate cluster rotate-secret${flags}`
  return new GuidedError(error, { next })
}

/**
 * Returns a login that sends the new secret only to a node that has proven the cluster secret, and only over TLS unless
 * the whole cluster is on loopback. The plan's addresses count too, because the client may move to another node.
 * A fabric is never loopback, whatever its nodes are called.
 */
function encryptedLogin(
  secrets: readonly string[],
  plan: ClusterPlan,
  { servers, via }: Target,
): SecretLogin {
  const login = ownerLogin(secrets, () => randomBytes(16).toString('hex'), false)
  const hosts = [
    ...membersOfPlan(plan).nodes.map(({ address }) => parseAddress(address).host),
    ...servers.split(',').map((each) => each.trim().replace(/^\w+:\/\/|:\d+\/?$|[[\]]/g, '')),
  ]
  const isLocal = via === undefined && hosts.every(isLoopback)
  return (info, exporter) => {
    if (exporter !== '' || isLocal) return login(info, exporter)
    throw new QuorateError('QUORATE_INVALID_ARGUMENT', unencrypted)
  }
}
