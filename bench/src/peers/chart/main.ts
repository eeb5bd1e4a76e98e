// `npx node bench/src/peers/chart/main.ts REPORT.json CHART.svg` draws the report of `npm run bench -- peers`.
import { readFileSync, writeFileSync } from 'node:fs'
import type { Report } from '../../report.ts'
import { chartOf } from './svg.ts'

const [from, to, ...more] = process.argv.slice(2)
if (from?.endsWith('.json') !== true || to === undefined || more.length > 0) {
  process.stderr.write('Usage: npx node bench/src/peers/chart/main.ts REPORT.json CHART.svg\n')
  process.exit(2)
}
const report = JSON.parse(readFileSync(from, 'utf8')) as Report
if (report.what !== 'peers') {
  process.stderr.write(`${from} is not a report of \`npm run bench -- peers\`.\n`)
  process.exit(2)
}
writeFileSync(to, chartOf(report))
