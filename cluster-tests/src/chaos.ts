// `npm run chaos -- …` starts one of the runs in long-runs.ts. Any other command line goes to `quorate chaos` of this
// working tree.
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { quorateScript } from 'quorate/laboratory'
import { type LongRun, longRuns } from './long-runs.ts'
import { mutantsChaos, mutantsUsage } from './mutants/mutants-chaos.ts'
import { wholeNumber } from './process/whole-number.ts'

const [first = '', ...rest] = process.argv.slice(2)
if (first === 'mutants' || Object.hasOwn(longRuns, first)) {
  const exiting = first === 'mutants' ? mutantsChaos(rest) : exitCodeOf(longRuns[first]!, rest)
  process.exitCode = await exiting.catch((error: unknown) => {
    const text = error instanceof Error ? error.message : String(error)
    const usages = Object.entries(longRuns).map(([name, run]) => usageOf(name, run))
    process.stderr.write(`${[text, ...usages, mutantsUsage].join('\n\n')}\n`)
    return 2
  })
} else {
  // npm runs scripts in the repository root, but file names are relative to the user's directory.
  process.chdir(process.env['INIT_CWD'] ?? '.')
  process.argv.splice(2, 0, 'chaos')
  await import(pathToFileURL(quorateScript).href)
}

async function exitCodeOf(run: LongRun, args: string[]): Promise<number> {
  const names = [...Object.keys(run.numbers), ...(run.without ? ['without'] : [])]
  const options = Object.fromEntries(names.map((name) => [name, { type: 'string' } as const]))
  const { values, positionals } = parseArgs({ args, options, allowPositionals: 'words' in run })
  const numbers = Object.entries(run.numbers).map(([name, [otherwise]]) => [
    name,
    wholeNumber(name, values[name], otherwise),
  ])
  return (await run.run(Object.fromEntries(numbers), positionals, values['without'])) ? 0 : 1
}

function usageOf(name: string, { numbers, words, without }: LongRun): string {
  return [
    `usage: npm run chaos -- ${name}`,
    ...Object.entries(numbers).map(
      ([option, [otherwise, meaning]]) => `--${option} N: ${meaning} (default ${otherwise})`,
    ),
    ...(words ? [`WORD…: ${words}`] : []),
    ...(without ? [`--without CLAUSE: ${without}`] : []),
  ].join('\n  ')
}
