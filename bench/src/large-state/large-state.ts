// What a partition with a million rows and 500 MB of state costs: alone (one-replica.ts), and in a
// cluster to which a replica comes back (away-replica.ts). Puts both into one table.
import type { Outcome } from '../report.ts'
import { median, rounded, thousands } from '../statistics.ts'
import { awayReplica } from './away-replica.ts'
import { oneReplica } from './one-replica.ts'
import { stateSize } from './size.ts'

export async function largeState(rounds: number, folder: string): Promise<Outcome> {
  const away = await awayReplica()
  const runs = await oneReplica(rounds, folder)
  const each = (figure: keyof (typeof runs)[number]): number[] => runs.map((run) => run[figure])
  const megabytes = thousands(median(each('stateBytes')) / 1e6)
  const table = {
    title: `${thousands(stateSize.rowsMax)} rows, ${megabytes} MB`,
    columns: ['what', 'median', 'worst', 'goal'],
    rows: [
      row('taking leadership', each('leadershipMs'), '50 ms'),
      row('writing a checkpoint', each('checkpointMs')),
      row('… the event loop is held at most', each('heldByCheckpointMs'), '10 ms'),
      row('… while 10 rows are replaced each millisecond', each('heldByBothMs')),
      row('… by that load without a checkpoint', each('heldByLoadMs')),
      row('a replica that was away is back', [away.backMs]),
      row('… no writes meanwhile, at most', [away.gapWhileBackMs]),
      row('no writes after SIGKILL of the leader', [away.gapAfterKillMs]),
    ],
  }
  return { tables: [table], raw: { runs, away } }
}

function row(what: string, timesMs: readonly number[], goal = ''): string[] {
  const figures = [median(timesMs), Math.max(...timesMs)].map((ms) => `${rounded(ms, 1)} ms`)
  return [what, ...figures, goal]
}
