// Bundles the `quorate` command for the tests in test/full/process, which start it thousands of times. Loading a node's
// 800 source files takes almost twice as long as loading the bundle. The variable `COMMAND_BUNDLE` tells
// resolve-sources.ts where the bundle is. All other tests, and the benchmarks, run the sources or the built package.
import { rmSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'rolldown'

const repository = resolve(import.meta.dirname, '../..')

/** The entry point of the bundle. It is inside the repository, so that it finds the installed libraries. */
export const commandBundle = resolve(repository, 'node_modules/.cache/command/main.mjs')

/**
 * A node lets V8 optimize early, which pays off after several thousand writes. Most nodes of a test end before that,
 * so the bundle replaces the flags on the left with those on the right.
 */
const compilerFlags = [
  ['--no-maglev', '--invocation-count-for-maglev=1500'],
  ['--invocation-count-for-turbofan=400', '--invocation-count-for-turbofan=30000'],
] as const

function withLaterOptimization(code: string): string {
  return compilerFlags.reduce((text, [flag, replacement]) => {
    if (!text.includes(flag))
      throw new Error(
        `v8-flags.io.ts does not set ${flag}. Update compilerFlags in bundle-command.ts.`,
      )
    return text.replace(flag, replacement)
  }, code)
}

/** Lets `import.meta` describe the source file, because some modules find other files relative to themselves. */
function withSourceLocation(code: string, filename: string): string {
  const meta = { url: pathToFileURL(filename).href, dirname: dirname(filename), filename }
  return code.replace(/import\.meta\.(url|dirname|filename)/g, (_all, name: keyof typeof meta) =>
    JSON.stringify(meta[name]),
  )
}

/** Writes the bundle. Vitest calls this once before the tests run. */
export async function setup(): Promise<void> {
  const dir = dirname(commandBundle)
  rmSync(dir, { recursive: true, force: true })
  const transform = (code: string, file: string): string =>
    withSourceLocation(file.endsWith('/v8-flags.io.ts') ? withLaterOptimization(code) : code, file)
  await build({
    input: resolve(repository, 'cli/src/main.ts'),
    platform: 'node',
    external: (specifier) => !/^(?:[./]|@quorate\/)/.test(specifier),
    treeshake: false,
    plugins: [{ name: 'command', transform }],
    output: { dir, entryFileNames: '[name].mjs', chunkFileNames: '[name].mjs', comments: false },
  })
}
