// Loaded into node processes before quorate (`--import`): while there is a file `DATA.slow`, each write
// takes 300 ms longer. The file is made by faults.ts.
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const data = process.argv[process.argv.indexOf('--data') + 1]

/** Delays the calls that have `count` arguments. Storage always gives a position, whereas the log does not. */
function slowed(write: (...parts: never[]) => void, count: number): (...parts: never[]) => void {
  return (...parts) => {
    const isSlow = parts.length === count && fs.existsSync(`${data}.slow`)
    if (isSlow) setTimeout(() => write(...parts), 300)
    else write(...parts)
  }
}

Object.assign(fs, { write: slowed(fs.write, 6), writev: slowed(fs.writev, 4) })
syncBuiltinESMExports()
