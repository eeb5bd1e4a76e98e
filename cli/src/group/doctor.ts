// `quorate doctor` shows why a backlog builds up, and the command that fixes it. The nodes make the
// diagnosis. This file prints it and adds `--server` and the login to the suggested commands.
// It also warns about limits, clocks, certificates, the lock, zones and old nodes. Problems set the exit code only with
// `--check`.
import type { ClusterStatus, Diagnosis, Evidence, Finding, Scale } from '@quorate/client'
import { counted } from '@quorate/node/text/units'
import { verdictTitle } from '@quorate/protocol/private'
import { clockWarnings } from '../common/clock-warnings.ts'
import type { CliCommand } from '../common/command.ts'
import { type CheckOptions, searchSettings, targetFlags, withClient } from '../common/connection.ts'
import { internalTopicWarnings, kafkaWarnings } from '../common/kafka-warnings.ts'
import { limitWarnings } from '../common/limit-warnings.ts'
import { oldNodeWarnings } from '../common/old-node-warnings.ts'
import { printRows, table } from '../common/output.ts'
import { statusSource } from '../common/quorum.ts'
import { reducedLines } from '../common/reduced-lines.ts'
import { refusalWarnings } from '../common/refusal-warnings.ts'
import { printable, spanText } from '../common/text.ts'
import { tlsWarnings } from '../common/tls-warnings.ts'
import { zoneLines } from '../common/zone-lines.ts'

const unknown = '?'
const membersShown = 8

export function define(doctor: CliCommand): void {
  doctor
    .description('diagnose why a topic or a group has a backlog, and suggest a fix')
    .clientOptions()
    .option('--check', 'exit with 1 if anything needs attention')
    .example('quorate doctor billing')
    .action(runDoctor)
}

async function runDoctor(name: string | undefined, options: CheckOptions): Promise<void> {
  const format = options.output
  const [found, status] = await withClient(options, (client, target) =>
    Promise.all([
      client.admin.diagnose(name, searchSettings('1m')),
      // The diagnosis does not depend on the status, which only users with the role `monitor` may read.
      statusSource(client, target)({ timeout: '5s' }).catch(() => undefined),
    ]),
  )
  const warnings = status ? statusWarnings(status, found) : []
  const flags = targetFlags(options)
  const at = <Each extends Finding>(finding: Each): Each => {
    const commands = finding.commands.map((line) => withFlags(line, flags))
    const advice = finding.advice.replace(/(?<=`)quorate [^`]+(?=`)/g, (line) =>
      withFlags(line, flags),
    )
    return { ...finding, commands, advice }
  }
  const all = found.map((each) => at({ ...each, also: each.also.map(at) }))
  if (format !== 'table') printRows(format, all)
  else if (all.length > 0) process.stdout.write(doctorText(all, name !== undefined))
  if (all.length === 0) process.stderr.write(`${name ?? 'the cluster'} has no topics\n`)
  for (const line of warnings)
    (format === 'table' ? process.stdout : process.stderr).write(`${line}\n`)
  const hasProblem = warnings.some((line) => line.startsWith('!'))
  if (options.check && (hasProblem || all.some(needsAttention))) process.exitCode = 1
}

/** Returns the warnings about the cluster. A limit that a diagnosis names already is not repeated. */
function statusWarnings(status: ClusterStatus, all: readonly Diagnosis[]): string[] {
  const causes = all.flatMap((each) => [each, ...each.also]).map(({ cause }) => cause)
  const isNew = (limit: string): boolean =>
    !causes.some((cause) => cause.startsWith(`the limit ${limit} `))
  const topics = all.map(({ topic }) => topic)
  const away = status.nodes.filter(({ up }) => !up)
  return [
    // These lines do not fail `--check`, because the diagnosis itself says whether a missing node causes a backlog.
    ...away.map(({ node }) => `~ ${node} does not answer; see quorate cluster status`),
    ...limitWarnings(status.nodes, isNew),
    ...clockWarnings(status),
    ...tlsWarnings(status),
    ...reducedLines(status),
    ...zoneLines(status),
    ...oldNodeWarnings(status),
    ...kafkaWarnings(status),
    ...internalTopicWarnings(status, topics),
    ...refusalWarnings(status.nodes),
  ]
}

/**
 * Whether a diagnosis makes `--check` fail. With the verdict `scheduled-only`, delayed records are not a
 * problem, but records that wait for a retry are, because they have failed.
 */
function needsAttention({ verdict, evidence }: Diagnosis): boolean {
  if (evidence.refusal !== undefined) return true
  return verdict === 'scheduled-only' ? (evidence.waiting ?? 0) > 0 : verdict !== 'healthy'
}

/** Adds flags to a command line. They are inserted before an unquoted `--`, where they are still parsed as options. */
function withFlags(line: string, flags: string): string {
  return line.replace(/^(?:'[^']*'|\\.|[^'\\])*?(?= -- |$)/, (words) => words + flags)
}

/** Formats all diagnoses. Healthy topics and groups get only one line each, unless `inDetail` is set. */
export function doctorText(all: readonly Diagnosis[], inDetail: boolean): string {
  const byKind = Map.groupBy(
    all,
    ({ verdict, evidence }) => inDetail || verdict !== 'healthy' || evidence.refusal !== undefined,
  )
  const lines = (byKind.get(false) ?? []).map((each) =>
    [
      `${nameOf(each)}: healthy`,
      ...setAside(each.evidence),
      ...each.also.map(({ verdict }) => `also ${verdict}`),
    ].join(', '),
  )
  return `${[...(byKind.get(true) ?? []).map(diagnosisText), lines.join('\n')].filter(Boolean).join('\n\n')}\n`
}

function setAside(evidence: Evidence): string[] {
  const { deadLetters = 0, parked = 0, recordsWithoutCommit = 0, waitingMembers = 0 } = evidence
  return [
    ...(waitingMembers > 0
      ? [`${counted(waitingMembers, 'member')} waiting for a change of the group protocol`]
      : []),
    ...(deadLetters > 0 ? [counted(deadLetters, 'dead letter')] : []),
    ...(parked > 0 ? [counted(parked, 'parked record')] : []),
    ...(recordsWithoutCommit > 0
      ? [`${counted(recordsWithoutCommit, 'record')} in partitions without a commit`]
      : []),
  ]
}

function errorLines({ error, errorAgeMs }: Evidence): string[] {
  if (error === undefined) return []
  const [first, ...causes] = error.split('\n').map(printable)
  const ago = errorAgeMs === undefined ? '' : `, ${spanText(errorAgeMs)} ago`
  return [`last error${ago}: ${first}`, ...causes.map((line) => `  ${line}`)]
}

function nameOf({ group, topic }: Diagnosis): string {
  return group === undefined ? topic : `${printable(group)} at ${topic}`
}

function diagnosisText(diagnosis: Diagnosis): string {
  const { also, evidence, scale, group } = diagnosis
  // An older node reports a refusal only as evidence.
  const hasFinding = [diagnosis, ...also].some(({ verdict }) => verdict === 'sends-refused')
  const parts = [
    findingLines(diagnosis),
    [
      ...(group === undefined ? [] : groupLines(diagnosis)),
      ...scaleLines(scale),
      brokerLine(evidence),
      ...(evidence.refusal && !hasFinding
        ? [`! sends are refused or slowed: ${printable(evidence.refusal)}`]
        : []),
    ],
    ...also.map((each) => [`also ${headingOf(each)}`, ...findingLines(each)]),
  ]
  const body = parts
    .map((lines) => lines.map((line) => (line ? `  ${line}` : '')).join('\n'))
    .join('\n\n')
  return `${nameOf(diagnosis)}: ${headingOf(diagnosis)}\n${body}`
}

function headingOf({ verdict, code }: Finding): string {
  return `${verdict} [${code}] ${verdictTitle(verdict)}`
}

function findingLines({ cause, advice, commands, remediable }: Finding): string[] {
  const word = remediable ? 'run:   ' : 'look:  '
  return [`cause: ${printable(cause)}`, `do:    ${advice}`, ...commands.map((line) => word + line)]
}

export function trendText({ drainMs, now }: Pick<Evidence, 'drainMs' | 'now'>): string {
  if (drainMs === undefined) return ''
  if (drainMs !== 'never') return `, gone in ${spanText(drainMs)}`
  const growth = now === undefined ? 0 : now.arrival - now.settle
  // The rates are rounded to two significant digits, so a difference of up to 5% does not count as growth.
  const isGrowing = now !== undefined && growth > 0.05 * now.arrival
  return isGrowing ? `, growing by ${Number(growth.toPrecision(2))}/s` : ', not shrinking'
}

function groupLines({ evidence, protocol }: Diagnosis): string[] {
  const isKafka = protocol === 'kafka'
  const { lag, ageMs, now, usual, handlerMs, usualHandlerMs, members } = evidence
  const rates = (when: string, of: Evidence['now'], ms: number | undefined) => {
    const perSecond = (rate: number | undefined): string =>
      rate === undefined ? unknown : `${rate}/s`
    const [arrival, settle, failure] = [of?.arrival, of?.settle, of?.failure].map(perSecond)
    if (isKafka) return { '': when, arrival, commit: settle }
    return { '': when, arrival, settle, failure, handler: ms === undefined ? unknown : `${ms}ms` }
  }
  const rows = members.slice(0, membersShown).map((each) => ({
    member: each.member,
    process: each.process,
    ...(!isKafka && {
      concurrency: each.concurrency,
      p50: spanText(each.p50Ms),
      p99: spanText(each.p99Ms),
      loopDelay: spanText(each.loopDelayMs),
    }),
  }))
  const state =
    lag === 0 ? 'lag 0' : `lag ${lag ?? unknown}, oldest ${spanText(ageMs)}${trendText(evidence)}`
  return [
    [state, ...setAside(evidence)].join('; '),
    ...errorLines(evidence),
    ...table([rates('now', now, handlerMs), rates('usual', usual, usualHandlerMs)]).split('\n'),
    ...(rows.length === 0 ? [] : ['', ...table(rows).split('\n')]),
    ...(members.length > rows.length ? ['and more'] : []),
    '',
  ]
}

/**
 * Formats the numbers of handlers and members, and what limits the group. The needed and desired numbers are
 * left out if adding handlers would not help, because users would read them as advice.
 */
function scaleLines(scale: Scale | undefined): string[] {
  if (scale === undefined) return []
  const { neededHandlers, desiredMembers, limitedBy } = scale
  const [handlers, members] = [counted(scale.handlers, 'handler'), counted(scale.members, 'member')]
  if (limitedBy === 'unknown') return [`${handlers} in ${members}`]
  const wantsMore = ['concurrency', 'members'].includes(limitedBy) && desiredMembers > scale.members
  if (limitedBy !== 'nothing' && !wantsMore)
    return [`${handlers} in ${members}; limited by ${limitedBy}`]
  const counts = `${handlers}, ${neededHandlers} needed for new records; ${members}, ${desiredMembers} desired`
  return [`${counts}; limited by ${limitedBy}`]
}

function brokerLine({ commitMs, diskMs, delayed }: Evidence): string {
  return `commit ${spanText(commitMs)}, disk ${spanText(diskMs)}, delayed records ${delayed ?? unknown}`
}
