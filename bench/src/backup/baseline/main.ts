// The baseline program of the continuous backup. It does only what no such backup can avoid: a source on the nodes' cores
// writes as many bytes to a socket as the producer sends, and a sink on the other cores receives them and uploads as many
// once in each interval. Neither talks to a node, computes a checksum or allocates memory for the bytes.
//
//   main.ts source BYTES_PER_SECOND             prints its port
//   main.ts sink BYTES_PER_SECOND PORT BUCKET   takes the S3 server from the AWS variables
import { type AddressInfo, connect, createServer } from 'node:net'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { everySeconds } from '../running-backup.ts'

/** The bytes come from a pool of the size of a node's cache, so that they are not all in the CPU's caches. */
const pool = new Uint8Array(32 * 1024 ** 2).fill(0x78)
const piece = 1024 ** 2
/** The command reads a busy cluster in passes of about this size. */
const passBytes = 16 * piece
let position = 0

function* pieces(bytes: number): Generator<Uint8Array> {
  for (let left = bytes; left > 0; left -= piece) {
    yield pool.subarray(position, position + Math.min(left, piece))
    position = (position + piece) % pool.byteLength
  }
}

function runSource(bytesPerSecond: number): void {
  const server = createServer((socket) => {
    const writePass = (): void => {
      for (const bytes of pieces(passBytes)) socket.write(bytes)
    }
    setInterval(writePass, (1000 * passBytes) / bytesPerSecond)
  })
  server.listen(0, '127.0.0.1', () => {
    process.stdout.write(`${(server.address() as AddressInfo).port}\n`)
  })
}

async function runSink(bytesPerSecond: number, port: number, bucket: string): Promise<never> {
  const { PutObjectCommand, S3Client } = await import('@aws-sdk/client-s3')
  const client = new S3Client({
    region: 'us-east-1',
    forcePathStyle: true,
    requestChecksumCalculation: 'WHEN_REQUIRED',
  })
  const onread = { buffer: new Uint8Array(piece), callback: (): boolean => true }
  connect({ host: '127.0.0.1', port, onread })
  const bytes = Math.round(bytesPerSecond * everySeconds)
  for (;;) {
    const content = { Body: Readable.from(pieces(bytes)), ContentLength: bytes }
    const upload = client.send(new PutObjectCommand({ Bucket: bucket, Key: 'round', ...content }))
    await Promise.all([upload, sleep(everySeconds * 1000)])
  }
}

const [role, rate, port, bucket = ''] = process.argv.slice(2)
if (role === 'source') runSource(Number(rate))
else await runSink(Number(rate), Number(port), bucket)
