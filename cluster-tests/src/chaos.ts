// `npm run chaos -- …`: the commands `quorate chaos …` of this working tree, and long runs of its own,
// each with a word: storage, membership, orders, life and processes (real processes), mutants (bugs put in on purpose),
// group-model and held-model (every order of events for one key, and for a few transactions).

import { pathToFileURL } from 'node:url'
import { quorateScript } from 'quorate/laboratory'
import { accountsChaos, accountsUsage } from './accounts/accounts-chaos.ts'
import { doctorChaos, doctorUsage } from './doctor/doctor-chaos.ts'
import { modelChaos, modelUsage } from './group-model/model-chaos.ts'
import { heldModelChaos, heldModelUsage } from './held-model/model-chaos.ts'
import { mutantsChaos, mutantsUsage } from './mutants/mutants-chaos.ts'
import { ordersChaos, ordersUsage } from './orders/orders-chaos.ts'
import { backlogChaos, backlogUsage } from './process/backlog-chaos.ts'
import { lettersChaos, lettersUsage } from './process/letters-chaos.ts'
import { membershipChaos, membershipUsage } from './process/membership-chaos.ts'
import { processesChaos, processesUsage } from './process/processes-chaos.ts'
import { storageChaos, storageUsage } from './process/storage-chaos.ts'
import { transfersChaos, transfersUsage } from './process/transfers.ts'

const ownRuns: Readonly<Record<string, (commandLine: readonly string[]) => Promise<number>>> = {
  storage: storageChaos,
  membership: membershipChaos,
  transfers: transfersChaos,
  'dead-letters': lettersChaos,
  backlog: backlogChaos,
  doctor: doctorChaos,
  orders: ordersChaos,
  accounts: accountsChaos,
  mutants: mutantsChaos,
  'group-model': modelChaos,
  'held-model': heldModelChaos,
  processes: processesChaos,
}

const [first = '', ...rest] = process.argv.slice(2)
const run = Object.hasOwn(ownRuns, first) ? ownRuns[first] : undefined
if (run === undefined) {
  // npm runs scripts in the repository root, but file names are relative to the user's directory.
  process.chdir(process.env['INIT_CWD'] ?? '.')
  process.argv.splice(2, 0, 'chaos')
  await import(pathToFileURL(quorateScript).href)
} else {
  process.exitCode = await run(rest).catch((error: unknown) => {
    const text = error instanceof Error ? error.message : String(error)
    const usages = [
      storageUsage,
      membershipUsage,
      transfersUsage,
      lettersUsage,
      backlogUsage,
      doctorUsage,
      ordersUsage,
      accountsUsage,
      processesUsage,
      mutantsUsage,
      modelUsage,
      heldModelUsage,
    ]
    process.stderr.write(`${[text, ...usages].join('\n\n')}\n`)
    return 2
  })
}
