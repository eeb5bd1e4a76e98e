// `npm run check` runs the linter, the compiler and the repository checks, and fails if any of them fails. They run at
// the same time, because each of them leaves cores idle. The output of each is printed in one piece when it ends.
// `npm test` passes `--skip-lint`, because the linter needs more CPU time than the other two together. CI runs the linter
// in .ci/lint.
import { spawn } from 'node:child_process'
import { once } from 'node:events'

const linter: readonly string[] = process.argv.includes('--skip-lint') ? [] : ['biome check']
const commands: readonly string[] = [...linter, 'tsc -b', 'node scripts/tidy.ts']

/** The compiler is a Go program. It needs a fifth less CPU time if it collects garbage less often. */
const env = { GOGC: '400', GOMEMLIMIT: '4GiB', ...process.env }

async function passes(command: string): Promise<boolean> {
  const child = spawn(`${command} 2>&1`, { env, shell: true, stdio: ['ignore', 'pipe', 'inherit'] })
  const [output, [exitCode]] = await Promise.all([child.stdout.toArray(), once(child, 'close')])
  process.stdout.write(Buffer.concat(output))
  if (exitCode !== 0) console.error(`\`${command}\` failed.`)
  return exitCode === 0
}

const results = await Promise.all(commands.map(passes))
process.exitCode = results.includes(false) ? 1 : 0
