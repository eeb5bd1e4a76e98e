// Measures a real node from outside: it reads the node's metrics, and adds up the size of its files.
import { readdirSync, readFileSync, statSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'

/** Returns the sum of a metric over all its labels, or undefined if the node does not report it. */
export type ScrapedMetrics = (name: string) => number | undefined

/** A paused node accepts a connection, but does not answer. */
const timeoutMs = 5_000
/** The size of the blocks that `stat` counts. */
const blockBytes = 512

/** Reads the metrics at a `host:port`. A secure cluster needs the path of a credentials file. */
export async function scrape(http: string, credentials?: string): Promise<ScrapedMetrics> {
  return metricsIn(await metricsText(http, credentials))
}

/** Like `scrape`, but returns the metrics in Prometheus's text format. */
export async function metricsText(http: string, credentials?: string): Promise<string> {
  if (credentials !== undefined) return getSecurely(`https://${http}/metrics`, credentials)
  return (await fetch(`http://${http}/metrics`)).text()
}

export function metricsIn(body: string): ScrapedMetrics {
  const lines = body.split('\n')
  return (name) => {
    const values = lines
      .filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`))
      .map((line) => Number(line.slice(line.lastIndexOf(' ') + 1)))
    return values.length === 0 ? undefined : values.reduce((sum, value) => sum + value, 0)
  }
}

async function getSecurely(url: string, credentials: string): Promise<string> {
  const { user, password, ca } = JSON.parse(readFileSync(credentials, 'utf8'))
  const options = { auth: `${user}:${password}`, ca, signal: AbortSignal.timeout(timeoutMs) }
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(url, { ...options, agent: false }, resolve).on('error', reject)
  })
  const body = await text(response)
  if (response.statusCode !== 200) throw new Error(`${url}: ${response.statusCode} ${body}`)
  return body
}

/** Returns the disk usage below a path. It tolerates files that vanish during the scan. */
export function bytesBelow(path: string): number {
  const found = statSync(path, { throwIfNoEntry: false })
  if (found === undefined) return 0
  const own = found.blocks * blockBytes
  if (!found.isDirectory()) return own
  return readdirSync(path).reduce((sum, name) => sum + bytesBelow(join(path, name)), own)
}
