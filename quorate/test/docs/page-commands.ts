// The lines with `npm`, `npx`, `quorate`, `nats` or `docker` that the pages give to paste, and for each the test
// that runs it or the reason why none does. A new line belongs to pasted-commands.test.ts unless a row
// here says otherwise, and that test fails until it runs the line.
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'

export interface PageCommand {
  readonly page: string
  /** Without its comment. */
  readonly line: string
}

type Row = { readonly lines: RegExp; readonly pages?: readonly string[] } & (
  | { readonly runBy: string }
  | { readonly notRun: string }
)

const repository = resolve(import.meta.dirname, '../../..')
const skipped = new Set(['node_modules', '.git', '.cache', '.pack', 'dist', 'package', 'results'])

export const elsewhere: readonly Row[] = [
  { lines: /^npx quorate dev --kafka$/, runBy: 'cli/test/full/process/dev.test.ts' },
  {
    lines: /^npm install @aws-sdk/,
    runBy: 'cluster-tests/test/long/process/installed.test.ts',
  },
  {
    lines: /docker compose /,
    pages: [
      'docs/start/installing.md',
      'docs/operating/fabric.md',
      'docs/operating/second-site.md',
    ],
    runBy: 'cluster-tests/test/long/containers/compose.test.ts',
  },
  {
    lines: /quorate (?:topic|group|user|produce) /,
    pages: ['docs/guides/kafka.md'],
    runBy: 'cluster-tests/test/full/process/kafka-interop.test.ts',
  },
  {
    lines: /^quorate /,
    pages: ['docs/operating/client-certificates.md', 'docs/operating/single-sign-on.md'],
    runBy: 'cluster-tests/test/full/process/external-logins.test.ts',
  },
  {
    lines: /cert issue/,
    pages: ['docs/operating/cluster.md'],
    runBy: 'cluster-tests/test/long/process/address-change.test.ts',
  },
  {
    lines: /quorate /,
    pages: ['docs/operating/kubernetes.md'],
    runBy: 'cluster-tests/test/long/containers/kubernetes-page.test.ts',
  },
  {
    lines: /s3:\/\/|rewound/,
    pages: ['docs/operating/backups.md', 'docs/operating/disasters.md'],
    runBy: 'cluster-tests/test/long/process/undo-mistake.test.ts',
  },
  {
    lines: /quorate /,
    pages: ['docs/operating/backups.md'],
    runBy: 'cluster-tests/test/long/process/backups-page.test.ts',
  },
  {
    lines: /quorate /,
    pages: ['docs/operating/second-site.md'],
    runBy: 'cluster-tests/test/full/process/second-site-page.test.ts',
  },
  {
    lines: /quorate /,
    pages: ['docs/operating/disasters.md'],
    runBy: 'cluster-tests/test/long/process/disasters-page.test.ts',
  },
  {
    lines: /quorate /,
    pages: ['docs/operating/fabric.md'],
    runBy: 'cluster-tests/test/long/process/fabric-page.test.ts',
  },
  {
    lines: /-w examples\/(?!chaos-handlers|log-processing)|recipes\/(?:payment|charge-once)/,
    runBy: 'cluster-tests/test/long/process/examples.test.ts',
  },
  {
    lines: /^npx |\| npx /,
    pages: [
      'README.md',
      'docs/start/first-steps.md',
      'docs/guides/producing.md',
      'docs/guides/migrating.md',
    ],
    runBy: 'cli/test/full/process/readme.test.ts',
  },
  {
    lines: /^npx |\| npx /,
    pages: [
      'docs/guides/backlogs.md',
      'docs/guides/compaction.md',
      'docs/guides/consuming.md',
      'docs/guides/delays.md',
      'docs/guides/rate-limits.md',
      'docs/guides/retries.md',
      'docs/guides/schedules.md',
      'docs/guides/tracing.md',
      'docs/guides/transactions.md',
      'docs/questions.md',
      'docs/guides/testing-handlers.md',
      'examples/recipes/README.md',
    ],
    runBy: 'cli/test/full/process/group-pages.test.ts',
  },
  {
    lines: /(?:^|\$\()nats |\| npx quorate produce signups$/,
    pages: ['docs/guides/other-languages.md'],
    runBy: 'cluster-tests/test/full/process/nats-interop.test.ts',
  },
  { lines: /^npm ci$|\/path\/to\/quorate/, runBy: 'quorate/test/long/simulations/install.test.ts' },
  { lines: /^npm install --global /, runBy: 'cluster-tests/test/long/process/installed.test.ts' },
  {
    lines: /^quorate user /,
    pages: ['docs/start/installing.md'],
    runBy: 'cluster-tests/test/long/process/installed.test.ts',
  },
  {
    // `cert authority` needs a plan without an authority, which pasted-commands.test.ts has.
    lines: /^quorate (?!cert authority)/,
    pages: ['docs/operating/security.md'],
    runBy: 'cluster-tests/test/full/process/secure-cluster.test.ts',
  },
  {
    lines: /^quorate (?:user|acl|cert trust|cluster (?:lock|unlock|rotate-secret))\b/,
    pages: ['docs/reference/cli.md'],
    runBy: 'cluster-tests/test/full/process/secure-cluster.test.ts',
  },
  {
    lines: /^quorate user /,
    pages: ['docs/operating/monitoring.md', 'docs/operating/quotas.md'],
    runBy: 'cluster-tests/test/full/process/secure-cluster.test.ts',
  },
  { lines: /^npm install .* node@26$/, notRun: 'it only downloads another copy of Node' },
  { lines: /-w examples\/chaos-handlers$/, runBy: 'quorate/test/long/simulations/example.test.ts' },
  { lines: /^npm (?:test|run check|run test:full)$/, runBy: '.ci/run' },
  { lines: /^npm run test:long/, notRun: 'it takes too long; the nightly workflow runs it' },
  { lines: /^npm run test:coverage$/, notRun: 'it runs the quick tier again, only slower' },
  { lines: /\bnpx vitest run /, notRun: 'a part of the suite itself, some with many more runs' },
  {
    lines: /^npm run screenshots/,
    notRun: 'it rewrites a picture; console.test.ts runs its parts',
  },
  {
    lines: /^npm run build -w console/,
    notRun: 'it does what `npm ci` has done, while nodes serve the result',
  },
  { lines: /^npm run site(?::preview)?$/, runBy: 'cluster-tests/test/long/process/site.test.ts' },
  {
    lines: /^npm run kafka-suites/,
    notRun: 'it takes many minutes; the nightly workflow runs it, and the long tier runs a part',
  },
  { lines: /^npm run format$/, notRun: 'it rewrites the files under test' },
  {
    lines: /^quorate chaos run /,
    notRun: 'a minute at least; chaos-run.test.ts runs it with a plan',
  },
  { lines: /^quorate chaos shrink /, notRun: 'it takes a plan that fails, and none is known' },
  {
    lines: /^npm run bench(?: -- (?!limit)|$)/,
    notRun: 'it fills the machine, and would starve the tests beside it',
  },
  {
    lines:
      /^npm run chaos -- (?:processes|storage|membership|mutants|group-model|held-model|accounts|orders|transfers|dead-letters|backlog|doctor)/,
    notRun: 'a long run that adds to the reports of this checkout',
  },
]

export const pages = documentsIn('').map((page) => ({
  page,
  text: readFileSync(join(repository, page), 'utf8'),
}))

export const pageCommands: readonly PageCommand[] = pages.flatMap(({ page, text }) =>
  linesOf(text).map((line) => ({ page, line })),
)

export function rowOf({ page, line }: PageCommand): Row | undefined {
  return elsewhere.find((row) => row.lines.test(line) && (row.pages?.includes(page) ?? true))
}

/** Returns the commands that a row assigns to the test file with this absolute path. */
export function commandsRunBy(file: string): PageCommand[] {
  return pageCommands.filter((command) => {
    const row = rowOf(command)
    return row !== undefined && 'runBy' in row && file.endsWith(row.runBy)
  })
}

function documentsIn(folder: string): string[] {
  return readdirSync(join(repository, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.isDirectory()) return skipped.has(entry.name) ? [] : documentsIn(path)
    return path.endsWith('.md') ? [path] : []
  })
}

/** Of blocks for a shell, of units for systemd, and the examples of `--help`. */
function linesOf(text: string): string[] {
  const places = /^ *```sh\n([\s\S]*?)^ *```$|^ExecStart=\S+ (.*)|^Example:\n(.*)/gm
  return [...text.matchAll(places)]
    .flatMap(([, block, unit, example]) =>
      (block ?? unit ?? example!).replaceAll('\\\n', ' ').split(/\n|(?<=npm ci) && /),
    )
    .map((line) => line.replace(/(?:^| +)#.*/, '').trim())
    .filter((line) => /(?<![\w./-])(?:npm|npx|quorate|nats|docker) /.test(line))
}
