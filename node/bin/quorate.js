#!/usr/bin/env node
// Launches the `quorate` command, whose code is in the workspace `cli`. Users' scripts name this path, so it must not
// move. It is plain JavaScript that old versions of Node can parse, so that they print advice and no syntax error.
import { existsSync } from 'node:fs'
import module from 'node:module'
import { fileURLToPath } from 'node:url'

if (Number(process.versions.node.split('.')[0]) < 26) {
  console.error(
    `QUORATE_NODE_VERSION: this version of Node.js is too old: quorate needs 26 or newer, ` +
      `this is ${process.version} at ${process.execPath}\n` +
      'next: install Node.js 26, or give it to this project alone with ' +
      "'npm install --save-dev node@26' and run 'npx quorate' again",
  )
  process.exit(1)
}
module.enableCompileCache?.()
// A clone runs unbuilt, also when a project links to it; a package brings only what was built.
const source = new URL('../../cli/src/main.ts', import.meta.url)
const isClone = existsSync(source)
if (isClone) await import('../../scripts/resolve-sources.ts')
const { main } = await import(isClone ? source.href : '../../cli/dist/main.js').catch((error) => {
  if (!isClone || !/^Cannot find package/.test(error.message)) throw error
  const clone = fileURLToPath(new URL('../..', import.meta.url))
  console.error(`the libraries of quorate are not installed in ${clone}\nnext: run npm ci there`)
  process.exit(1)
})
const exitCode = await main(process.argv.slice(2))
// Nothing that a command has left open, such as a socket that was never answered, keeps it alive; what
// it has printed is read first, however slowly.
for (const stream of [process.stdout, process.stderr]) {
  if (stream.writableLength > 0) await new Promise((resolve) => stream.write('', resolve))
}
process.exit(exitCode)
