// Loaded before a node's own code: the node with this data stands still until SIGCONT, before it has
// done anything. Others go on as if nothing were.
import { renameSync, writeFileSync } from 'node:fs'

const { frozenData, frozenPid = '' } = process.env
if (process.argv[process.argv.indexOf('--data') + 1] === frozenData) {
  writeFileSync(`${frozenPid}.new`, String(process.pid))
  renameSync(`${frozenPid}.new`, frozenPid)
  process.kill(process.pid, 'SIGSTOP')
}
