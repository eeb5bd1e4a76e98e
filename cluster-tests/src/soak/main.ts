// The process of the soak test at size, which launch.ts starts in namespaces of its own. Its arguments are the test's
// directory and its shape. When its standard input ends, it ends the current part in an orderly way.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ledgerFileIn, SoakLedger } from './ledger.ts'
import { runPart } from './part.ts'
import { judgeSoak, soakReport } from './report.ts'
import { minuteMs } from './shape.ts'

const [folder = '', shape = ''] = process.argv.slice(2)
const interruption = new AbortController()
process.stdin.on('end', () => interruption.abort()).resume()

const ledger = new SoakLedger(ledgerFileIn(folder))
ledger.begin(JSON.parse(shape))
if (ledger.fact('finished') === undefined) {
  await runPart(folder, ledger, interruption.signal).catch((error: unknown) =>
    ledger.note('problem', `the test could not go on: ${error}`),
  )
  if (ledger.runMs >= ledger.shape.minutes * minuteMs) ledger.setFact('finished', 'yes')
}
const verdicts = judgeSoak(ledger, folder)
const report = soakReport(ledger, verdicts)
writeFileSync(join(folder, 'report.md'), report)
const hasPassed = [...verdicts.values()].every((violations) => violations.length === 0)
process.stdout.write(report, () => process.exit(hasPassed ? 0 : 1))
