// The table of the long runs that `npm run chaos` starts, by name. Tests run most of them at a smaller size. A run with a
// seed adds its results to a report, and a run in rounds continues after the seed's last round there.
import { resolve } from 'node:path'
import { PlannedCluster, quorate } from 'quorate/laboratory'
import { AccountsRun, problemsOf } from './accounts/accounts-run.ts'
import { runDoctor } from './doctor/doctor-run.ts'
import { type Clause, clauses as groupClauses } from './group-model/clauses.ts'
import { groupModel, tokensMax } from './group-model/model.ts'
import { faults } from './group-model/world.ts'
import * as held from './held-model/scenarios.ts'
import { type Searched, search, textOf } from './model/search.ts'
import { OrdersRun } from './orders/orders-run.ts'
import { powerCutProblem } from './power-cut/library.ts'
import { runBacklog } from './process/backlog-run.ts'
import { runLetters } from './process/letters-run.ts'
import { runMembershipRounds } from './process/membership-run.ts'
import { PostgresServer } from './process/postgres-server.ts'
import { runPowerCutRounds } from './process/power-cut-round.ts'
import { RoundsReport } from './process/process-report.ts'
import { runTransfers } from './process/transfers.ts'
import { launchSoak } from './soak/launch.ts'

export interface LongRun<Name extends string = string> {
  /** The options that take a whole number. */
  readonly numbers: Readonly<Record<Name, readonly [otherwise: number, meaning: string]>>
  /** The meaning of the arguments, if the run takes any. */
  readonly words?: string
  /** The meaning of the option `--without`, if the run takes it. */
  readonly without?: string
  /** Resolves with whether the run has passed. Rejects if it cannot run with these values. */
  run(numbers: Record<Name, number>, words: string[], without?: string): Promise<boolean>
}

const longRun = <Name extends string>(run: LongRun<Name>): LongRun => run
const seed = [1, 'the seed from which the faults are drawn'] as const
/** The extra minutes that `quorate chaos run` gets for starting, healing, reading back and checking. */
const besideMinutes = 10

export const longRuns: Readonly<Record<string, LongRun>> = {
  processes: longRun({
    numbers: {
      minutes: [10, 'how long load and faults last'],
      rate: [1000, 'records per second'],
      seed,
    },
    async run({ minutes, rate, seed }) {
      const words = ['--minutes', minutes, '--rate', rate, '--seed', seed, '-o', 'json'].map(String)
      const timeoutMs = (minutes + besideMinutes) * 60_000
      const { exitCode, stdout, stderr } = await quorate(['chaos', 'run', ...words], { timeoutMs })
      process.stderr.write(stderr)
      process.stdout.write(stdout)
      const report = new RoundsReport('processes', seed)
      if (stdout !== '') report.add(report.nextRound, JSON.parse(stdout))
      return exitCode === 0
    },
  }),
  soak: longRun({
    numbers: {
      minutes: [360, 'how long load and faults last'],
      percent: [100, 'the size, as a share of 5 GiB and 2,000 partitions'],
      seed,
    },
    words: 'the directory for the data, in which an interrupted test continues',
    run({ minutes, percent, seed }, [folder, ...others]) {
      if (folder === undefined || others.length > 0) throw new Error('soak takes one directory')
      if (minutes < 1 || percent < 1) throw new Error('--minutes and --percent are at least 1')
      return launchSoak(resolve(process.env['INIT_CWD'] ?? '.', folder), { minutes, percent, seed })
    },
  }),
  storage: longRun({
    numbers: { rounds: [50, 'rounds of power cuts'], seed },
    run: ({ rounds, seed }) =>
      withPowerCuts(() => runPowerCutRounds(new RoundsReport('storage', seed), rounds)),
  }),
  membership: longRun({
    numbers: { rounds: [5, 'rounds of changes'], seed },
    run: ({ rounds, seed }) =>
      withPowerCuts(() => runMembershipRounds(new RoundsReport('membership', seed), rounds)),
  }),
  transfers: longRun({
    numbers: {
      transfers: [10_000, 'the least number of transfers that are committed'],
      rounds: [20, 'rounds, in each of which a teller and a node are killed'],
    },
    async run({ transfers, rounds }) {
      if (transfers === 0 || rounds === 0)
        throw new Error('--transfers and --rounds are at least 1')
      await using cluster = await PlannedCluster.start()
      return printed(await runTransfers(cluster, transfers, rounds))
    },
  }),
  'dead-letters': longRun({
    numbers: {
      records: [100_000, 'records, of which every hundredth fails permanently'],
      rounds: [20, 'rounds of at least 100 records, in each of which a node is killed'],
    },
    async run({ records, rounds }) {
      if (rounds < 1 || records < 100 * rounds)
        throw new Error(`${records} records in ${rounds} rounds`)
      return printed(await runLetters(records, rounds))
    },
  }),
  backlog: longRun({
    numbers: {
      records: [1_000_000, 'records that are forwarded, parked and replayed'],
      rounds: [6, 'the most nodes that are killed in each of these three steps'],
    },
    async run({ records, rounds }) {
      if (rounds < 1 || records < rounds) throw new Error(`${records} records in ${rounds} rounds`)
      return printed(await runBacklog(records, rounds))
    },
  }),
  doctor: longRun({
    numbers: {},
    words: 'parts of the names of cases, such as hot-key (default all)',
    run: (_numbers, words) => runDoctor(words),
  }),
  orders: longRun({
    numbers: {
      orders: [10_000, 'orders that are taken while services and nodes are killed'],
      seed,
    },
    async run({ orders, seed }) {
      await using server = await PostgresServer.start()
      await using cluster = await PlannedCluster.start()
      await using run = new OrdersRun(cluster, server, orders)
      const result = await run.run(seed)
      // Transaction checks must have committed at least one order in 50, and rolled back as many.
      const rare = Object.entries(result.askedBack).filter(([, count]) => count < orders / 50)
      const problems = [
        ...result.problems,
        ...rare.map(([way]) => `too few checks ended in ${way}`),
      ]
      return printed({ ...result, problems }, new RoundsReport('orders', seed))
    },
  }),
  accounts: longRun({
    numbers: {
      seconds: [180, 'how long consumers are killed, with a store and again without'],
      seed,
    },
    async run({ seconds, seed }) {
      await using server = await PostgresServer.start()
      await using cluster = await PlannedCluster.start()
      const report = new RoundsReport('accounts', seed)
      for (const way of ['store', 'plain'] as const) {
        await using run = new AccountsRun(cluster, server, way)
        const result = await run.run(seconds, seed)
        if (!printed({ ...result, problems: problemsOf(result) }, report)) return false
      }
      return true
    },
  }),
  'group-model': longRun({
    numbers: {
      records: [3, 'records of the one key'],
      members: [2, 'members of the group'],
      attempts: [2, 'attempts for each record'],
      faults: [2, 'faults of any kinds, in any order'],
    },
    without: 'a clause of group-model/clauses.ts to omit, which has its own bounds',
    async run(bounds, _words, without) {
      if (without !== undefined) {
        const { bounds } = rowOf('clause', groupClauses, without)
        return holds(search(groupModel({ ...bounds, without: without as Clause })))
      }
      if (bounds.records * (bounds.faults + 1) > tokensMax)
        throw new Error(`records × (faults + 1) can be at most ${tokensMax}`)
      return holds(search(groupModel({ ...bounds, kinds: faults })))
    },
  }),
  'held-model': longRun({
    numbers: {},
    words: 'scenarios of held-model/scenarios.ts (default all)',
    without: 'a clause of held-model/transaction-clauses.ts or half-clauses.ts to omit',
    async run(_numbers, words, without) {
      if (without !== undefined) {
        if (words.length > 0) throw new Error('a clause has its own scenario')
        rowOf('clause', held.clauses, without)
        return holds(held.searchWithout(without), `without ${without}\n`)
      }
      const all = { ...held.smallScenarios, ...held.largeScenarios }
      const names = words.length > 0 ? words : Object.keys(all)
      const scenarios = names.map((name) => rowOf('scenario', all, name))
      return scenarios
        .map((each, at) => holds(held.searchScenario(each), `${names[at]}\n`))
        .every(Boolean)
    },
  }),
}

async function withPowerCuts(run: () => Promise<boolean>): Promise<boolean> {
  const problem = powerCutProblem()
  if (problem !== undefined) throw new Error(problem)
  return run()
}

/** Prints a result, adds it to the report if there is one, and returns whether it has no problems. */
function printed<Result extends { readonly problems: readonly string[] }>(
  result: Result,
  report?: RoundsReport,
): boolean {
  report?.add(report.nextRound, result)
  process.stdout.write(`${JSON.stringify(result)}\n`)
  return result.problems.length === 0
}

/** Prints the result of a search, and returns whether it has found no violation. */
function holds(searched: Searched, heading = ''): boolean {
  process.stdout.write(heading + textOf(searched))
  return searched.violation === undefined
}

function rowOf<Row>(what: string, table: Readonly<Record<string, Row>>, name: string): Row {
  if (!Object.hasOwn(table, name)) throw new Error(`no ${what} ${name}`)
  return table[name]!
}
