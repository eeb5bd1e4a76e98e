// `quorate doctor`: why messages pile up, and the command that helps. The nodes judge; this prints, and makes
// the commands reach the cluster that was asked. The exit code is 0 whatever the verdict.
import type { Diagnosis, Evidence, Finding, Scale } from '@quorate/client'
import { shellWord } from '../shell.ts'
import { counted } from '../units.ts'
import { formats } from './group.ts'
import { printable, spanText } from './group-text.ts'
import { outputFormat, printRows, table } from './output.ts'
import { defaultServer } from './program-parts.ts'
import { type ClientOptions, withClient } from './with-client.ts'

const unknown = '?'
const membersShown = 8

export async function runDoctor(name: string | undefined, options: ClientOptions): Promise<void> {
  const format = outputFormat(options.output, formats)
  const found = await withClient(options, ({ admin }) => admin.diagnose(name, { timeout: '1m' }))
  const isUsual = options.server === (process.env['QUORATE_SERVER'] || defaultServer)
  const at = <Each extends Finding>(finding: Each): Each => {
    const commands = finding.commands.map((line) => atServer(line, options.server))
    return isUsual ? finding : { ...finding, commands }
  }
  const all = found.map((each) => at({ ...each, also: each.also.map(at) }))
  if (format !== 'table') printRows(format, all)
  else if (all.length > 0) process.stdout.write(doctorText(all, name !== undefined))
  if (all.length === 0) process.stderr.write(`${name ?? 'the cluster'} has no topic\n`)
}

/** Before a name that begins as an option does. */
function atServer(line: string, server: string): string {
  return line.replace(/(?= -- -\S*$)|$/, () => ` --server ${shellWord(server)}`)
}

/** `inDetail`: also of those that are healthy. */
function doctorText(all: readonly Diagnosis[], inDetail: boolean): string {
  const byKind = Map.groupBy(
    all,
    ({ verdict, evidence }) => inDetail || verdict !== 'healthy' || evidence.refusal !== undefined,
  )
  const lines = (byKind.get(false) ?? []).map((each) => `${nameOf(each)}: healthy`)
  return `${[...(byKind.get(true) ?? []).map(diagnosisText), lines.join('\n')].filter(Boolean).join('\n\n')}\n`
}

function nameOf({ group, topic }: Diagnosis): string {
  return group === undefined ? topic : `${group} at ${topic}`
}

function diagnosisText(diagnosis: Diagnosis): string {
  const { verdict, code, also, evidence, scale, group } = diagnosis
  const parts = [
    findingLines(diagnosis),
    [
      ...(group === undefined ? [] : groupLines(evidence)),
      ...scaleLines(scale),
      brokerLine(evidence),
      ...(evidence.refusal ? [`! sends are not taken: ${printable(evidence.refusal)}`] : []),
    ],
    ...also.map((each) => [`also ${each.verdict} [${each.code}]`, ...findingLines(each)]),
  ]
  const body = parts
    .map((lines) => lines.map((line) => (line ? `  ${line}` : '')).join('\n'))
    .join('\n\n')
  return `${nameOf(diagnosis)}: ${verdict} [${code}]\n${body}`
}

function findingLines({ cause, advice, commands, remediable }: Finding): string[] {
  const word = remediable ? 'run:   ' : 'look:  '
  return [`cause: ${printable(cause)}`, `do:    ${advice}`, ...commands.map((line) => word + line)]
}

function groupLines(evidence: Evidence): string[] {
  const { lag, ageMs, drainMs, now, usual, handlerMs, usualHandlerMs, members } = evidence
  const drain = drainMs === 'never' ? 'not shrinking' : `through in ${spanText(drainMs)}`
  const rates = (when: string, of: Evidence['now'], ms: number | undefined) => {
    const perSecond = (rate: number | undefined): string =>
      rate === undefined ? unknown : `${rate}/s`
    const [arrival, settle, failure] = [of?.arrival, of?.settle, of?.failure].map(perSecond)
    return { '': when, arrival, settle, failure, handler: ms === undefined ? unknown : `${ms}ms` }
  }
  const rows = members.slice(0, membersShown).map((each) => ({
    member: printable(each.member),
    process: printable(each.process),
    concurrency: each.concurrency,
    p50: spanText(each.p50Ms),
    p99: spanText(each.p99Ms),
    loopDelay: spanText(each.loopDelayMs),
  }))
  return [
    lag === 0 ? 'lag 0' : `lag ${lag ?? unknown}, oldest ${spanText(ageMs)}, ${drain}`,
    ...table([rates('now', now, handlerMs), rates('usual', usual, usualHandlerMs)]).split('\n'),
    ...(rows.length === 0 ? [] : ['', ...table(rows).split('\n')]),
    ...(members.length > rows.length ? ['and more'] : []),
    '',
  ]
}

function scaleLines(scale: Scale | undefined): string[] {
  if (scale === undefined) return []
  const { handlers, neededHandlers, members, desiredMembers, limitedBy } = scale
  const counts = `${counted(handlers, 'handler')}, ${neededHandlers} needed; ${counted(members, 'member')}, ${desiredMembers} desired`
  return [`${counts}; limited by ${limitedBy}`]
}

function brokerLine({ commitMs, diskMs, delayed }: Evidence): string {
  return `commit ${spanText(commitMs)}, disk ${spanText(diskMs)}, delayed ${delayed ?? unknown}`
}
