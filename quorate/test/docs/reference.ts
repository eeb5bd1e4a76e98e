// Renders the parts of docs/reference that are tables of the code, as Markdown. A page holds such a
// part between `<!-- begin NAME -->` and `<!-- end NAME -->`. The test compares them; with
// UPDATE_REFERENCE=1 it writes them instead.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { keyedRandom } from '@quorate/actors'
import { traceKindTable } from '@quorate/laboratory/self-test/trace/trace-kinds'
import { messageKinds } from '@quorate/laboratory/simulator/devices/message-faults'
import { anomalyTable } from '@quorate/laboratory/simulator/history/anomaly'
import { type FaultRow, faultTable } from '@quorate/laboratory/simulator/plan/fault-table'
import { probeNames } from '@quorate/laboratory/simulator/plan/probe-table'
import { optionTable } from '@quorate/node/config/config-table'
import { defaultKafkaDoorLimits } from '@quorate/node/doors/kafka/limits'
import { defaultNatsDoorLimits } from '@quorate/node/doors/nats/limits'
import { verdictTable } from '@quorate/node/handlers/doctor/verdicts'
import { limitTable } from '@quorate/node/limits/limits'
import { defaultMeshLimits } from '@quorate/node/mesh/limits'
import { registerNodeMetrics } from '@quorate/node/metrics/node-metrics'
import { Metrics } from '@quorate/node/observe/metrics'
import { registerProcessMetrics } from '@quorate/node/observe/process-metrics.io'
import { storageSettings } from '@quorate/node/storage/folder/options'
import { topicOptionText } from '@quorate/node/text/units'
import { topicOptionList } from '@quorate/protocol/private'
import { commandSections, commonOptions } from './cli-reference.ts'
import { routeRows } from './http-reference.ts'
import { jsonBodies, operationHeadings, operationRows } from './protocol-reference.ts'
import { testingParts } from './testing-reference.ts'

export const repository: string = fileURLToPath(new URL('../../..', import.meta.url))

const faultPlans = '../../cluster-tests/fault-plans.md'

/** The page of each part, relative to docs/reference. */
export const pages: Readonly<Record<string, string>> = {
  options: 'config.md',
  'topic options': 'config.md',
  'common options': 'cli.md',
  commands: 'cli.md',
  operations: 'protocol.md',
  'JSON bodies': 'protocol.md',
  routes: 'http-api.md',
  'node limits': 'config.md',
  'door limits': 'config.md',
  'Kafka door limits': 'config.md',
  'mesh limits': 'config.md',
  'storage limits': 'config.md',
  'client limits': 'config.md',
  metrics: 'observability.md',
  verdicts: '../guides/backlogs.md',
  anomalies: 'testing.md',
  ...Object.fromEntries(Object.keys(testingParts).map((part) => [part, 'testing.md'])),
  faults: faultPlans,
  messages: faultPlans,
  'trace kinds': faultPlans,
}

export function render(part: string): string {
  const testing = testingParts[part]?.()
  if (testing !== undefined) return table(testing.headings, testing.rows)
  switch (part) {
    case 'options':
      return optionsTable()
    case 'topic options':
      return topicOptionsTable()
    case 'common options':
      return commonOptions()
    case 'commands':
      return commandSections()
    case 'operations':
      return table(operationHeadings, operationRows())
    case 'JSON bodies':
      return jsonBodies()
    case 'routes':
      return table(['Route', 'What it does', 'Request', 'Response'], routeRows())
    case 'node limits':
      return nodeLimits()
    case 'door limits':
      return commented('node/src/doors/nats/limits.ts', 'NatsDoorLimits', defaultNatsDoorLimits)
    case 'Kafka door limits':
      return commented('node/src/doors/kafka/limits.ts', 'KafkaDoorLimits', defaultKafkaDoorLimits)
    case 'mesh limits':
      return commented('node/src/mesh/limits.ts', 'MeshLimits', defaultMeshLimits)
    case 'storage limits':
      return storageLimits()
    case 'client limits':
      return commented('client/src/common/limits.ts', 'ClientLimits', clientLimits())
    case 'trace kinds':
      return traceKinds()
    case 'metrics':
      return metricsTable()
    case 'verdicts':
      return table(
        ['Verdict', 'Code', 'When', 'Remedy'],
        Object.entries(verdictTable).map(([name, row]) => [`\`${name}\``, ...Object.values(row)]),
      )
    case 'anomalies':
      return anomalies()
    case 'faults':
      return faults()
    case 'messages':
      return messages()
    default:
      throw new Error(`no part ${part}`)
  }
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
  return [line(headings), `|${headings.map(() => '---').join('|')}|`, ...rows.map(line)].join('\n')
}

function anomalies(): string {
  const rows = Object.entries(anomalyTable).map(([name, { severity, meaning }]) => {
    return [`\`${name}\``, severity, meaning]
  })
  return table(['Anomaly', 'Severity', 'Meaning'], rows)
}

function faults(): string {
  const rows = Object.entries<FaultRow>(faultTable).map(([name, row]) => {
    const detail =
      row.detail === undefined ? '–' : `${row.detail}${row.optional ? ', or none' : ''}`
    return [`\`${name}\``, row.targets.join(', '), detail, row.meaning]
  })
  return table(['Fault', 'Targets', 'Detail', 'Meaning'], rows)
}

function messages(): string {
  const rows = Object.entries<readonly string[] | undefined>(messageKinds).map(([name, types]) => [
    `\`${name}\``,
    types === undefined ? 'all of these' : types.map((type) => `\`${type}\``).join(', '),
  ])
  return table(['Detail', 'Messages'], rows)
}

function optionsTable(): string {
  const rows = optionTable.map((row) => [
    `\`${row.flag}\``,
    `\`${row.variable}\``,
    row.unit,
    row.default,
    row.range,
    row.relation || '–',
    row.about,
  ])
  const headings = ['Flag', 'Variable', 'Unit', 'Default', 'Range', 'Relation', 'Meaning']
  return table(headings, rows)
}

function topicOptionsTable(): string {
  const code = (text: string) => `\`${text}\``
  const rows = topicOptionList.map((option) => {
    const text = (value: number | string) => topicOptionText(option, value)
    const range = () => {
      if (option.kind === 'choice') return option.choices.map(code).join(', ')
      const end = option.max === Number.MAX_SAFE_INTEGER ? 'or more' : `to ${text(option.max)}`
      return `${text(option.min)} ${end}${option.allowsUnlimited ? ', or `unlimited`' : ''}`
    }
    const names = [option.flag, option.clientName, option.name].map(code)
    return [...names, code(text(option.default)), range(), String(option.level), option.description]
  })
  return table(['Flag', 'Client', 'Field', 'Default', 'Range', 'Feature level', 'Meaning'], rows)
}

function nodeLimits(): string {
  const rows = Object.entries(limitTable).map(([name, limit]) => [
    `\`${name}\``,
    String(limit.value),
    limit.unit,
    limit.error === 'none' ? '–' : `\`${limit.error}\``,
    'replicated' in limit ? `${limit.about} *(replicated)*` : limit.about,
  ])
  return table(['Limit', 'Value', 'Unit', 'Error', 'What it bounds'], rows)
}

function storageLimits(): string {
  const {
    random: _random,
    probe: _probe,
    ...settings
  } = storageSettings({ random: keyedRandom('docs') })
  return commented('node/src/storage/folder/options.ts', 'StorageOptions', settings)
}

/** A table of an interface's fields with what its source says about each. */
function commented(
  path: string,
  name: string,
  values: Readonly<Record<string, unknown>> | object,
): string {
  const source = readFileSync(join(repository, path), 'utf8')
  const start = source.indexOf(`export interface ${name} {`)
  const body = source.slice(start, source.indexOf('\n}', start))
  const comments = new Map<string, string>()
  const field = /\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\s*readonly (\w+)/g
  for (const [, comment = '', key = ''] of body.matchAll(field)) {
    comments.set(key, comment.replaceAll(/\n\s*\*\s?/g, ' ').trim())
  }
  const rows = Object.entries(values).map(([key, value]) => [
    `\`${key}\``,
    Array.isArray(value) ? value.join(' to ') : String(value),
    comments.get(key) ?? '–',
  ])
  return table(['Limit', 'Value', 'What it bounds'], rows)
}

/** The client exports no limits: they are read out of its source. */
function clientLimits(): Record<string, unknown> {
  const source = readFileSync(join(repository, 'client/src/common/limits.ts'), 'utf8')
  const body = source.slice(source.indexOf('export const defaultLimits'))
  const rows = [...body.matchAll(/^ {2}(\w+): (.+),$/gm)]
  return Object.fromEntries(rows.map(([, key = '', text = '']) => [key, clientValue(text)]))
}

function clientValue(text: string): unknown {
  const plain = text
    .replaceAll('_', '')
    .replaceAll('maxPayloadBytes', String(1024 * 1024))
    .replaceAll('maxFrameBytes', String(1152 * 1024))
  const list = /^\[(\d+), (\d+)\]$/.exec(plain)
  if (list !== null) return [Number(list[1]), Number(list[2])]
  return plain
    .split(' - ')
    .map(product)
    .reduce((left, right) => left - right)
}

function product(text: string): number {
  const value = text.split(' * ').reduce((left, right) => left * Number(right), 1)
  if (Number.isNaN(value)) throw new Error(`${text} is no number`)
  return value
}

function traceKinds(): string {
  const rows = Object.entries(traceKindTable).map(([kind, meaning]) => [`\`${kind}\``, meaning])
  return table(['Kind', 'What such a line says'], rows)
}

function metricsTable(): string {
  const metrics = new Metrics()
  registerNodeMetrics(metrics, anything)
  registerProcessMetrics(metrics, anything)
  const families = metrics.render().matchAll(/^# HELP (\S+) (.*)\n# TYPE \S+ (\S+)$/gm)
  const rows = [...families].map(([, name, help, type]) => [`\`${name}\``, type!, help!])
  return table(['Metric', 'Type', 'Meaning'], rows)
}

/** Has every field and method, all empty: metrics read their owners only when they are scraped. */
const anything = new Proxy(() => {}, {
  get: (_, name) => {
    if (name === Symbol.toPrimitive) return () => 0
    if (name === Symbol.iterator) return [][Symbol.iterator]
    return anything
  },
  apply: () => anything,
}) as never

/** Names of events in the sources of the node. */
export function eventNames(): Set<string> {
  const notEvents = /^(?:commander\.|metadata\.(?:propose|read)$)|\.(?:html|json|ts|tmp|log)$/
  const probed = new Set<string>(probeNames)
  const found = new Set<string>()
  const folder = join(repository, 'node/src')
  for (const path of readdirSync(folder, { recursive: true, encoding: 'utf8' })) {
    // The names of Kafka's topic options, such as `retention.ms`, would be mistaken for events.
    if (!path.endsWith('.ts') || path.endsWith('topic-configs.ts')) continue
    const source = readFileSync(join(folder, path), 'utf8')
    for (const [, name] of source.matchAll(/'([a-z]+\.[a-z]+(?:[_-][a-z]+)*)'/g)) {
      if (!notEvents.test(name!) && !probed.has(name!)) found.add(name!)
    }
  }
  return found
}
