// Bugs in how nodes end expired logins and enforce quotas, and in how the client bears a quota. The scenes with which the
// plans of the kind `sim-quotas` begin must find them.
import { inFile, type Mutant } from './mutant.ts'

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'expired-nats-login-served',
    harm: 'a NATS connection is served after its token has expired',
    patches: [
      inFile('node/src/doors/nats/connection.ts')(
        'this.#context.logins.remainingMs(authentication) <= 0',
        'false',
      ),
    ],
    says: /on a login that expired/,
  },
  {
    name: 'expired-kafka-login-served',
    harm: 'a Kafka connection is served after its token has expired',
    patches: [
      inFile('node/src/doors/kafka/login.ts')(
        'return this.remainingMs > 0 ? undefined : this.expiry',
        'return undefined',
      ),
    ],
    says: /on a login that expired/,
  },
  {
    name: 'sends-not-charged',
    harm: 'a user sends faster than its produce rate',
    patches: [
      inFile('node/src/doors/nats/paced-sends.ts')(
        "quotas.charge(this.#caller, 'produce', bytes)",
        "quotas.charge(this.#caller, 'produce', bytes / 2)",
      ),
    ],
    says: /over its produceRate/,
  },
  {
    name: 'reads-not-paced',
    harm: 'a user reads faster than its consume rate',
    patches: [
      inFile('node/src/doors/nats/paced-reads.ts')(
        'return this.#creditBytes > 0 ||',
        'return this.#creditBytes >= 0 ||',
      ),
    ],
    says: /over its consumeRate/,
  },
  {
    name: 'one-connection-too-many',
    harm: 'a user gets more connections than its limit',
    patches: [
      inFile('node/src/access/quotas.ts')(
        "account.connections.size >= this.limitOf(caller, 'maxConnections')",
        "account.connections.size > this.limitOf(caller, 'maxConnections')",
      ),
    ],
    says: /connections of .*, whose limit is/,
  },
  {
    name: 'slowed-sends-time-out',
    harm: 'a send fails because the produce rate has made it wait',
    patches: [
      inFile('client/src/core/producer/producer-core.ts')('this.#spareThrottled(nowMs)', ''),
    ],
    says: /which no fault explains/,
  },
]

export const quotaMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-quotas',
  budget: { plans: 60, cpuSeconds: 300 },
}))
