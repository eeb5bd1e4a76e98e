// Lets the `growth` benchmark read a node's live memory, which unlike its resident size also shrinks. The nodes load
// this file with `--expose-gc --import`. On SIGWINCH, it collects the garbage and writes what is left to a file.
import { writeFileSync } from 'node:fs'

process.on('SIGWINCH', () => {
  // Buffers that one collection finds dead are freed in the background, and the next one waits for that.
  gc!()
  gc!()
  const { heapUsed, external } = process.memoryUsage()
  writeFileSync(process.env['LIVE_MEMORY_FILE']!, String(heapUsed + external))
})
