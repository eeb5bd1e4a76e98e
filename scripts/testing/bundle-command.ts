// Bundles the `quorate` command for the tests in test/full/process and test/long/process, which start it thousands of
// times. Loading a node's 800 source files takes almost twice as long as loading the bundle. The variable
// `CHECKOUT_BUNDLE` tells resolve-sources.ts where the bundle is. All other tests, and the benchmarks, run the sources
// or the built package.
import { rmSync } from 'node:fs'
import { dirname, relative, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'rolldown'

const repository = resolve(import.meta.dirname, '../..')

/** The entry point of the bundle. It is inside the repository, so that it finds the installed libraries. */
export const commandBundle = resolve(repository, 'node_modules/.cache/command/main.mjs')

/**
 * The settings that differ in the bundle, as pairs of the source's text and its replacement. The defaults pay off in a
 * node that runs for a long time, whereas most nodes of a test end after a few seconds.
 */
const shortRunSettings: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
  // V8's optimizing compilers start later, because compiling early pays off only after several thousand writes.
  'node/src/runtime/v8-flags.io.ts': [
    ['--no-maglev', '--invocation-count-for-maglev=1500'],
    ['--invocation-count-for-turbofan=400', '--invocation-count-for-turbofan=30000'],
  ],
  // WAL files are smaller, because every new node fills two of them with zeros.
  'node/src/storage/folder/options.ts': [['walFileBytes ?? 64 *', 'walFileBytes ?? 16 *']],
}

function withShortRunSettings(code: string, filename: string): string {
  const file = relative(repository, filename)
  return (shortRunSettings[file] ?? []).reduce((text, [setting, replacement]) => {
    if (!text.includes(setting))
      throw new Error(
        `${file} does not contain "${setting}". Update shortRunSettings in bundle-command.ts.`,
      )
    return text.replace(setting, replacement)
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
    withSourceLocation(withShortRunSettings(code, file), file)
  await build({
    input: resolve(repository, 'cli/src/main.ts'),
    platform: 'node',
    external: (specifier) => !/^(?:[./]|@quorate\/)/.test(specifier),
    treeshake: false,
    plugins: [{ name: 'command', transform }],
    output: { dir, entryFileNames: '[name].mjs', chunkFileNames: '[name].mjs', comments: false },
  })
}
