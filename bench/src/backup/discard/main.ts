// Frees the memory of the journal objects that rclone has stored, except for the newest restore point and the header at
// the end of each object, which the command may still read. The bucket belongs on another machine, so its objects should
// not use up the free pages of the nodes' machine. A virtual machine returns free pages to its host, and using them again
// makes a write to a socket several times as slow.
//
//   main.ts JOURNAL_DIRECTORY
import { execFileSync } from 'node:child_process'
import { globSync, statSync } from 'node:fs'
import { basename } from 'node:path'
import { isPointName } from '@quorate/backup/journal/names'

const keptBytes = 1024 ** 2
/** A file that has not changed for this long is complete. */
const completeAfterMs = 300
const discarded = new Set<string>()

function isCompletePoint(path: string): boolean {
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined || !isPointName(basename(path))) return false
  return Date.now() - stat.ctimeMs >= completeAfterMs
}

function discardOlder(): void {
  const paths = globSync(`${process.argv[2]}/*/*`).sort()
  for (const path of paths.slice(0, Math.max(0, paths.findLastIndex(isCompletePoint)))) {
    if (discarded.has(path)) continue
    discarded.add(path)
    const bytes = statSync(path).size - keptBytes
    if (bytes > 0) execFileSync('fallocate', ['--punch-hole', '--length', `${bytes}`, path])
  }
}

setInterval(discardOlder, completeAfterMs)
