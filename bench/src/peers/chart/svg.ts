// Draws the report of the `peers` benchmark as an SVG image. Every axis is linear and starts at zero. The image
// has its own background, so it stays readable on a page whose theme differs from the system's.
import type { Report } from '../../report.ts'
import { allTitles, type Figure, figureText, type SystemResult, spreadOf } from '../figures.ts'

const panels: readonly Figure[] = [
  ...(['sends', 'drained', 'p50At200', 'p99At200', 'p50At1000', 'p99At1000'] as const),
  ...(['p99At200AfterLoad', 'p99At1000AfterLoad'] as const),
  ...(['cpuPerRecord', 'cpuPerLoneWrite', 'memory', 'gap'] as const),
]
const kafkaNote =
  'A Kafka group commits one offset per partition, while the other systems acknowledge each record.'
const width = 880
const margin = 20
const panelWidth = 430
const labelWidth = 112
const barWidthMax = 200
const rowHeight = 20

const style = `
text { font: 13px system-ui, sans-serif; fill: #1f2328 }
.title { font-weight: 600 } .note { font-size: 12px; fill: #59636e }
.page { fill: #fff } .bar { fill: #afb8c1 } .own { fill: #54aeff } .line { stroke: #1f2328; fill: none }
@media (prefers-color-scheme: dark) {
  text { fill: #f0f6fc } .note { fill: #9198a1 }
  .page { fill: #0d1117 } .bar { fill: #59636e } .own { fill: #1f6feb } .line { stroke: #f0f6fc }
}`

export function chartOf(report: Report): string {
  const systems = (report.raw['systems'] as SystemResult[]).filter(({ charted }) => charted)
  const shown = panels.filter((figure) => systems.some((system) => spreadOf(system, figure)))
  const parts = [text(margin, 28, 'title', 'An acknowledged send of 1 KiB means:')]
  for (const [row, { label, sendAck }] of systems.entries()) {
    const y = 50 + row * rowHeight
    parts.push(text(margin, y, '', label), text(margin + labelWidth, y, '', sendAck))
  }
  const top = 70 + systems.length * rowHeight
  const panelHeight = 52 + systems.length * rowHeight
  for (const [index, figure] of shown.entries()) {
    const [x, y] = [margin + (index % 2) * panelWidth, top + Math.floor(index / 2) * panelHeight]
    parts.push(`<g transform="translate(${x} ${y})">`, ...panel(figure, systems), '</g>')
  }
  const { cpu, cores, quorate, commit } = report.machine
  const notes = [
    'Bars show the median of the rounds, and lines show the range. All axes are linear and start at zero.',
    ...(systems.some(({ name }) => name.startsWith('kafka')) ? [kafkaNote] : []),
    `The servers and the client shared ${cores} cores (${cpu}). quorate ${quorate}, commit ${commit}.`,
  ]
  const notesTop = top + Math.ceil(shown.length / 2) * panelHeight
  parts.push(...notes.map((note, row) => text(margin, notesTop + row * 17, 'note', note)))
  const height = notesTop + notes.length * 17
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    '<title>Throughput, latency, CPU, memory and failover of quorate and other systems</title>',
    `<style>${style}</style>`,
    `<rect class="page" width="${width}" height="${height}" rx="6"/>`,
    ...parts,
    '</svg>\n',
  ].join('\n')
}

function panel(figure: Figure, systems: readonly SystemResult[]): string[] {
  const [title, unit] = allTitles[figure]
  const spreads = systems.map((system) => spreadOf(system, figure))
  const largest = Math.max(...spreads.map((spread) => spread?.high ?? 0))
  const length = (value: number): number => Math.round((10 * barWidthMax * value) / largest) / 10
  const rows = systems.flatMap((system, row) => {
    const y = 24 + row * rowHeight
    const label = text(0, y + 12, '', system.label)
    const spread = spreads[row]
    if (spread === undefined) return [label, text(labelWidth + 6, y + 12, 'note', 'not measured')]
    const kind = system.name === 'quorate' ? 'own' : 'bar'
    const [low, high] = [labelWidth + length(spread.low), labelWidth + length(spread.high)]
    const remark = figure === 'gap' && system.single ? ' (restart)' : ''
    return [
      label,
      `<rect class="${kind}" x="${labelWidth}" y="${y}" width="${length(spread.median)}" height="15"/>`,
      `<path class="line" d="M${low} ${y + 7.5}H${high}"/>`,
      text(high + 6, y + 12, '', figureText(spread.median) + remark),
    ]
  })
  return [
    text(0, 0, 'title', title),
    text(0, 16, 'note', `${unit}, ${unit === 'records/s' ? 'higher' : 'lower'} is better`),
    ...rows,
    `<path class="line" d="M${labelWidth} 22v${systems.length * rowHeight}"/>`,
  ]
}

function text(x: number, y: number, kind: string, content: string): string {
  const escaped = content.replaceAll('&', '&amp;').replaceAll('<', '&lt;')
  return `<text x="${x}" y="${y}"${kind && ` class="${kind}"`}>${escaped}</text>`
}
