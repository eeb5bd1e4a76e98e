// Loaded into node processes before quorate (`--import`): while there is a file `DATA.slow`, each write
// takes 300 ms longer. The file is made by faults.ts.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const data = process.argv[process.argv.indexOf('--data') + 1]
const { writev } = fs

function slowWritev(...parts: Parameters<typeof writev>): void {
  if (fs.existsSync(`${data}.slow`)) setTimeout(() => writev(...parts), 300)
  else writev(...parts)
}

Object.assign(fs, { writev: slowWritev })
syncBuiltinESMExports()
