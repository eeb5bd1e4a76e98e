// Bugs that appear where two features of groups meet. Each one drops records silently, changes a group's
// settings behind the backs of its members, or breaks a rate limit. Plans of the kind `sim-combined` must
// find them.
import { inFile, type Mutant } from './mutant.ts'

const inHistory = inFile('node/src/metadata/settings-history.ts')
const inRates = inFile('node/src/partition/rate/node-rates.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'expiry-passed-on',
    harm: 'a reminder inherits the expiry of the message whose headers it was given',
    patches: [
      inFile('client/src/producer/send.ts')(
        'if (!isPassedOn(header, headers, topic, isGiven(ttl))) list',
        'list',
      ),
    ],
    says: /although it was sent without a ttl/,
  },
  {
    name: 'rate-lost-at-a-join',
    harm: 'a member without a rate removes the rate that another member asks for',
    patches: [inHistory('if (current.rate !== undefined || history.pinned) return', 'return')],
    says: /exceeds its rate|does not get the settings/,
  },
  {
    name: 'filter-unprotected',
    harm: 'the filter of the newest member drops the records that another member wants',
    patches: [inHistory('if (filter === undefined) return []', 'return []')],
    says: /although a member wants it/,
  },
  {
    name: 'rollback-drops-backlog',
    harm: 'a filter that is replaced after its members have closed loses the records that only it matches',
    patches: [inHistory('return protects && JSON', 'return false && JSON')],
    says: /although a member wants it/,
  },
  {
    name: 'reset-discards-set-aside',
    harm: 'a reset discards the dead letters and parked records that it does not deliver again',
    patches: [
      inFile('node/src/handlers/groups/reset.ts')(
        'keepsSetAside = context.metadata().state.level >= sizeLevel',
        'keepsSetAside = false',
      ),
    ],
    says: /is discarded by a reset/,
  },
  {
    name: 'settings-outlive-member',
    harm: 'a group keeps the settings of a member that has left',
    patches: [inHistory("if (current.state === 'live') return {", 'return {')],
    says: /does not get the settings/,
  },
  {
    name: 'finder-sets-settings',
    harm: 'a new topic of a pattern takes the settings of whichever member finds it first',
    patches: [
      inFile('node/src/metadata/execute-join.ts')(
        'inherited ? joined(inherited.history) : historyOfOne(set)',
        'historyOfOne(set)',
      ),
    ],
    says: /although a member wants it|does not get the settings|exceeds its rate/,
  },
  {
    name: 'rate-split-by-partition',
    harm: 'a backlog in one partition gets only a share of the rate',
    patches: [
      inRates('this.#isPooling = level.has(groupSettingsLevel)', 'this.#isPooling = false'),
    ],
    says: /stays below its rate/,
  },
  {
    name: 'rate-for-each-topic',
    harm: 'each topic of a pattern gets the whole rate',
    patches: [inRates('if (pattern === undefined) return this', 'return this')],
    says: /exceeds its rate/,
  },
  {
    name: 'replayed-record-expires',
    harm: 'a replay reports parked records that then expire',
    patches: [
      inFile('node/src/partition/leases/unwanted-records.ts')(
        'expiryMs === neverMs || this.#isReplayed(offset) ? neverMs : expiryMs',
        'expiryMs',
      ),
    ],
    says: /a replay has promised to deliver it/,
  },
]

export const combinedMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-combined',
  budget: { plans: 100, cpuSeconds: 300 },
}))
