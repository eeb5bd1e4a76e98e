// Stands in for a bucket on another machine. An S3 server that stores and hashes the journal on the nodes' machine slows
// the nodes even from another core, because the cores share the processor's cache and memory.
//
// This proxy receives each journal object in full, but stores only its end, which has the header that the command reads
// back. The rest is a hole in a sparse file. All other requests go to the real server. It checks no signatures.
//
//   main.ts ENDPOINT DATA_DIRECTORY    prints its port
import { closeSync, createReadStream, mkdirSync, openSync, statSync, writevSync } from 'node:fs'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname, join } from 'node:path'
import { countGarbage } from '@quorate/backup/bucket/collector.io'

const [endpoint = '', dataFolder = ''] = process.argv.slice(2)
const keptBytes = 1024 ** 2
const etag = '"unchecked"'
const stored = new Set<string>()

function store(path: string, upload: IncomingMessage, reply: ServerResponse): void {
  const sizeBytes = Number(upload.headers['content-length'])
  const kept: Buffer[] = []
  let [receivedBytes, holeBytes] = [0, 0]
  upload.on('data', (chunk: Buffer) => {
    receivedBytes += chunk.byteLength
    if (receivedBytes > sizeBytes - keptBytes) kept.push(chunk)
    else holeBytes = receivedBytes
    countGarbage(chunk.byteLength)
  })
  upload.on('end', () => {
    mkdirSync(dirname(path), { recursive: true })
    const fd = openSync(path, 'w')
    writevSync(fd, kept, holeBytes)
    closeSync(fd)
    stored.add(path)
    reply.writeHead(200, { etag }).end()
  })
}

function serveRange(path: string, range: string, reply: ServerResponse): void {
  const { size } = statSync(path)
  const [first, last] = range.replace('bytes=', '').split('-')
  const start = first === '' ? Math.max(0, size - Number(last)) : Number(first)
  const end = first === '' ? size - 1 : Math.min(size - 1, Number(last))
  const part = { 'content-range': `bytes ${start}-${end}/${size}` }
  reply.writeHead(206, { etag, ...part, 'content-length': end - start + 1 })
  createReadStream(path, { start, end }).pipe(reply)
}

function forward(incoming: IncomingMessage, reply: ServerResponse): void {
  const { method, url: path, headers } = incoming
  const outgoing = request(endpoint, { method, path, headers }, (answer) => {
    answer.pipe(reply.writeHead(answer.statusCode ?? 502, answer.headers))
  })
  incoming.pipe(outgoing.on('error', () => reply.destroy()))
}

const server = createServer((incoming, reply) => {
  const { pathname } = new URL(incoming.url ?? '/', endpoint)
  const path = join(dataFolder, pathname)
  const { range } = incoming.headers
  if (incoming.method === 'PUT' && pathname.includes('/journal/')) store(path, incoming, reply)
  else if (stored.has(path) && range !== undefined) serveRange(path, range, reply)
  else forward(incoming, reply)
})
// Closing an idle connection could coincide with the command's next request.
server.keepAliveTimeout = 0
server.listen(0, '127.0.0.1', () => {
  process.stdout.write(`${(server.address() as AddressInfo).port}\n`)
})
