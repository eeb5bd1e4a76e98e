// Serves DescribeUserScramCredentials and AlterUserScramCredentials. A client sends a salted password, from which the
// node derives the same keys that it stores for any other password. The salted password itself is never stored or logged.

import { groupBy } from '@quorate/protocol/private'
import type { AccessTable, ScramHash, ScramVerifier, User } from '../../access/table.ts'
import {
  hashBytes,
  passwordIterations,
  scramMechanisms,
  scramVerifier,
  scramVerifierOf,
} from '../../access/verifiers.ts'
import { KafkaArgumentError, kafkaErrors } from '../../api/kafka-errors.ts'
import type { KafkaRequest, KafkaResponse } from '../../doors/kafka/wire/messages.ts'
import { mapInSteps, type Steps } from '../../scheduling/steps.ts'
import {
  type AccessPlan,
  alterAccess,
  readAccess,
  statusAt,
  statusOf,
  success,
} from './access-change.ts'
import { namedUser, quoted } from './principals.ts'
import type { KafkaAdapters } from './session.ts'

type Alteration = KafkaRequest<'AlterUserScramCredentials'>
type Described = KafkaResponse<'DescribeUserScramCredentials'>['results'][number]

/** The code of a mechanism is its index here, plus 1. */
const hashes: readonly ScramHash[] = ['sha256', 'sha512']
const iterationsMin = 4096
const saltBytesMax = 128

function verifierOf(user: User | undefined, hash: ScramHash): ScramVerifier | undefined {
  return user?.credentials.flatMap((each) => scramVerifierOf(each, hash) ?? [])[0]
}

function described(table: AccessTable, user: string): Described {
  const credentialInfos = hashes.flatMap((hash, index) => {
    const verifier = verifierOf(table.users.get(user), hash)
    return verifier === undefined ? [] : { mechanism: index + 1, iterations: verifier.iterations }
  })
  if (credentialInfos.length > 0) return { user, ...success, credentialInfos }
  const errorMessage = 'the user has no SCRAM credential'
  return { user, errorCode: kafkaErrors.RESOURCE_NOT_FOUND, errorMessage, credentialInfos }
}

/** Without names, it describes all users who have a password. */
function* describe(table: AccessTable, names: readonly string[]): Steps<Described[]> {
  const asked = names.length > 0 ? new Set(names) : table.users.keys()
  const results = yield* mapInSteps([...asked], (name) => described(table, name))
  return names.length > 0
    ? results
    : results.filter(({ errorCode }) => errorCode === kafkaErrors.NONE)
}

function* plan(table: AccessTable, { deletions, upsertions }: Alteration): Steps<AccessPlan> {
  const byUser = groupBy([...deletions, ...upsertions], ({ name }) => name)
  const users = yield* mapInSteps([...byUser], ([name, items]) => {
    if (namedUser(name).certificate !== undefined)
      throw unacceptable(`${quoted(name)} names a certificate; a password needs the name of a user`)
    if (new Set(items.map(hashOf)).size < items.length)
      throw new KafkaArgumentError(
        'DUPLICATE_RESOURCE',
        `the request changes a credential of user ${name} twice`,
      )
    const deleteScram = items.filter((item) => !isUpsertion(item)).map(hashOf)
    const missing = deleteScram.find((hash) => !verifierOf(table.users.get(name), hash))
    if (missing !== undefined)
      throw new KafkaArgumentError(
        'RESOURCE_NOT_FOUND',
        `user ${name} has no credential for ${scramMechanisms[missing]}`,
      )
    return { name, deleteScram, setScram: items.filter(isUpsertion).map(newVerifier) }
  })
  return { users }
}

function isUpsertion(
  item: Alteration['deletions'][number],
): item is Alteration['upsertions'][number] {
  return 'salt' in item
}

function hashOf({ mechanism }: { readonly mechanism: number }): ScramHash {
  const hash = hashes[mechanism - 1]
  if (hash !== undefined) return hash
  const detail = `the SCRAM mechanism ${mechanism} is unknown; use SCRAM-SHA-256 or SCRAM-SHA-512`
  throw new KafkaArgumentError('UNSUPPORTED_SASL_MECHANISM', detail)
}

function newVerifier(upsertion: Alteration['upsertions'][number]): ScramVerifier {
  const { name, iterations, salt, saltedPassword } = upsertion
  const hash = hashOf(upsertion)
  if (iterations < iterationsMin || iterations > passwordIterations)
    throw unacceptable(
      `the password of user ${name} has ${iterations} iterations; use ${iterationsMin} to ${passwordIterations}`,
    )
  if (salt.byteLength === 0 || salt.byteLength > saltBytesMax)
    throw unacceptable(
      `the salt of user ${name} has ${salt.byteLength} bytes; use 1 to ${saltBytesMax}`,
    )
  if (saltedPassword.byteLength !== hashBytes[hash])
    throw unacceptable(
      `the salted password of user ${name} must have ${hashBytes[hash]} bytes for ${scramMechanisms[hash]}; send the result of PBKDF2, not the password itself`,
    )
  return scramVerifier(
    { hash, salt: Buffer.from(salt).toString('hex'), iterations },
    saltedPassword,
  )
}

function unacceptable(detail: string): KafkaArgumentError {
  return new KafkaArgumentError('UNACCEPTABLE_CREDENTIAL', detail)
}

export const scramAdapters = {
  *DescribeUserScramCredentials(exchange, { users }) {
    const names = (users ?? []).map(({ name }) => name)
    const outcome = yield* readAccess(exchange, (table) => describe(table, names))
    return { ...statusOf(outcome), results: 'value' in outcome ? outcome.value : [] }
  },

  *AlterUserScramCredentials(exchange, request) {
    const status = statusOf(yield* alterAccess(exchange, (table) => plan(table, request)))
    const names = new Set([...request.deletions, ...request.upsertions].map(({ name }) => name))
    return { results: Array.from(names, (user, index) => ({ user, ...statusAt(status, index) })) }
  },
} satisfies Partial<KafkaAdapters>
