// Makes single requests to one bucket with the AWS SDK, which supplies the standard settings and credentials. It uses
// only the features that every S3 server has. Only the worker thread loads this file.
import { read } from 'node:fs'
import { Readable } from 'node:stream'
import { promisify } from 'node:util'
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  type S3ClientConfig,
} from '@aws-sdk/client-s3'
import { countGarbage } from './collector.io.ts'
import type { ObjectPage, ObjectPart, StoreOutcome } from './object-store.ts'
import {
  invalidEndpoint,
  KnownFailure,
  lasting,
  notS3,
  passing,
  type S3Error,
  storeFailureOf,
} from './s3-failures.ts'
import type { S3Request } from './s3-messages.ts'

type RequestOf<Kind extends S3Request['kind']> = Extract<S3Request, { readonly kind: Kind }>

/** The deadline of one request. */
interface Deadline {
  readonly abortSignal: AbortSignal
  /** Call this whenever bytes have been transferred. */
  progressed(): void
  /** Call this when the body of a large upload has been sent. It replaces the time for which nothing may happen. */
  awaitReply(waitMs: number): void
}

/** The SDK sets the timeout of its sockets per client, and the reply to a large upload can take longer than others. */
interface Clients {
  readonly usual: S3Client
  readonly forLargeUploads: S3Client
}

/** Servers without regions accept this one, and Amazon S3 answers with the right one. */
const defaultRegion = 'us-east-1'
/** A request that is slower than this on average fails, even if it never stalls. */
const bytesPerSecondMin = 16 * 1024
/** A server may copy or sync a larger upload before it answers, and gets `idleMs` for each such part of it. */
const largeUploadBytes = 64 * 1024 * 1024
const largeUploadSilenceMsMax = 3_600_000
const blockBytes = 256 * 1024
const readAt = promisify(read)

export class S3Bucket {
  readonly #bucket: string
  readonly #idleMs: number
  #clients: Clients | undefined
  #region = defaultRegion
  /** The origin of the endpoint, once the SDK has chosen it. */
  #server = 'the server'

  constructor(bucket: string, idleMs: number) {
    this.#bucket = bucket
    this.#idleMs = idleMs
  }

  /** Makes one request. It fails if it transfers nothing for `idleMs`, or takes too long for its size. */
  async send(request: S3Request): Promise<StoreOutcome> {
    const controller = new AbortController()
    const expired = Promise.withResolvers<never>()
    const expire = (problem: string): void =>
      expired.reject(new KnownFailure(passing(`${this.#server} ${problem}`)))
    const sizeBytes =
      request.kind === 'put' ? request.sizeBytes : request.kind === 'get' ? request.range.length : 0
    const expireAfter = (waitMs: number): NodeJS.Timeout =>
      setTimeout(expire, waitMs, `has not responded for ${waitMs / 1000} s`)
    let idle = expireAfter(this.#idleMs)
    let hasEnded = false
    const slow = setTimeout(
      expire,
      2 * this.#idleMs + (1000 * sizeBytes) / bytesPerSecondMin,
      'is too slow',
    )
    const deadline: Deadline = {
      abortSignal: controller.signal,
      progressed: () => void idle.refresh(),
      awaitReply(waitMs) {
        clearTimeout(idle)
        if (!hasEnded) idle = expireAfter(waitMs)
      },
    }
    try {
      // The race also covers the search for credentials, which ignores the signal.
      return { value: await Promise.race([this.#perform(request, deadline), expired.promise]) }
    } catch (error) {
      controller.abort()
      return { failure: storeFailureOf(error as S3Error, this.#server, this.#region) }
    } finally {
      hasEnded = true
      clearTimeout(idle)
      clearTimeout(slow)
    }
  }

  async #perform(
    request: S3Request,
    deadline: Deadline,
  ): Promise<ObjectPart | ObjectPage | undefined> {
    const { usual: client, forLargeUploads } = this.#clients ?? (await this.#connect())
    if (request.kind === 'get') return this.#get(client, request, deadline)
    if (request.kind === 'list') return this.#list(client, request, deadline)
    const object = { Bucket: this.#bucket, Key: request.key }
    const { abortSignal } = deadline
    if (request.kind === 'delete') {
      await client.send(new DeleteObjectCommand(object), { abortSignal }).catch(unlessMissing)
      return undefined
    }
    const body = Readable.from(blocksOf(request, deadline), { objectMode: false })
    // The SDK does not watch the body, so a failed read would otherwise end the thread.
    const unreadable = new Promise<never>((_resolve, reject) => body.on('error', reject))
    const content = {
      Body: body,
      ContentLength: request.sizeBytes,
      ContentMD5: request.md5,
    }
    const parts = Math.ceil(request.sizeBytes / largeUploadBytes)
    if (parts > 1) body.on('end', () => deadline.awaitReply(parts * this.#idleMs))
    const command = new PutObjectCommand({ ...object, ...content })
    const sent = (parts > 1 ? forLargeUploads : client).send(command, { abortSignal })
    const { ETag } = await Promise.race([sent, unreadable])
    if (ETag === undefined) throw notS3(this.#server)
    return undefined
  }

  async #connect(): Promise<Clients> {
    const standard = new S3Client({}).config
    this.#region = await standard.region().catch((error: Error) => {
      if (/missing/i.test(error.message)) return defaultRegion
      throw error
    })
    const settings: S3ClientConfig = {
      region: this.#region,
      maxAttempts: 1,
      // Without a logger, the SDK prints a warning for each upload that fails.
      logger: { debug() {}, info() {}, warn() {}, error() {} },
      // Many servers refuse or mishandle the checksums that newer versions of the SDK add.
      requestChecksumCalculation: 'WHEN_REQUIRED',
      responseChecksumValidation: 'WHEN_REQUIRED',
      endpointProvider: (parameters, context) => {
        const ForcePathStyle = needsPathStyle(parameters.Endpoint)
        const endpoint = standard.endpointProvider({ ...parameters, ForcePathStyle }, context)
        this.#server = endpoint.url.origin
        return endpoint
      },
    }
    // This timeout ends a stalled request for credentials, for which all later requests would wait.
    const usual = new S3Client({ ...settings, requestHandler: { socketTimeout: 2 * this.#idleMs } })
    const { credentials } = usual.config
    const requestHandler = { socketTimeout: largeUploadSilenceMsMax }
    this.#clients ??= {
      usual,
      forLargeUploads: new S3Client({ ...settings, credentials, requestHandler }),
    }
    return this.#clients
  }

  async #get(
    client: S3Client,
    { key, range: { start, length } }: RequestOf<'get'>,
    { abortSignal, progressed }: Deadline,
  ): Promise<ObjectPart | undefined> {
    const Range = start === undefined ? `bytes=-${length}` : `bytes=${start}-${start + length - 1}`
    const get = (range: { Range?: string }) =>
      client.send(new GetObjectCommand({ Bucket: this.#bucket, Key: key, ...range }), {
        abortSignal,
      })
    const reply = await get({ Range })
      .catch((error: S3Error) => {
        // An empty object has no range at all, and some servers refuse a tail that is longer than the object.
        if (error.$response?.statusCode === 416) return get({})
        throw error
      })
      .catch(unlessMissing)
    if (reply === undefined) return undefined
    const { ContentRange, ContentLength, ETag, LastModified } = reply
    const [, first = 0, total = ContentLength] =
      /^bytes (\d+)-\d+\/(\d+)$/.exec(ContentRange ?? '') ?? []
    const sizeBytes = Number(total)
    const wantedStart = start ?? Math.max(0, sizeBytes - length)
    const wantedBytes = Math.min(length, sizeBytes - wantedStart)
    const isObject = ETag !== undefined || LastModified !== undefined
    if (
      !isObject ||
      Number(first) !== wantedStart ||
      (ContentLength ?? wantedBytes) !== wantedBytes ||
      !(wantedBytes >= 0)
    )
      throw notS3(this.#server)
    const bytes = new Uint8Array(wantedBytes)
    let filled = 0
    for await (const chunk of reply.Body as AsyncIterable<Uint8Array>) {
      bytes.set(chunk, filled)
      filled += chunk.byteLength
      countGarbage(chunk.byteLength)
      progressed()
    }
    if (filled < wantedBytes)
      throw new KnownFailure(passing(`${this.#server} has cut a reply short`))
    return { bytes, sizeBytes }
  }

  async #list(
    client: S3Client,
    { key, keysMax, token }: RequestOf<'list'>,
    { abortSignal }: Deadline,
  ): Promise<ObjectPage> {
    const query = { Prefix: key, Delimiter: '/', MaxKeys: keysMax, ContinuationToken: token }
    const command = new ListObjectsV2Command({ Bucket: this.#bucket, ...query })
    let nowMs = Number.NaN
    command.middlewareStack.add(
      (next) => async (input) => {
        const result = await next(input)
        nowMs = Date.parse((result.response as S3Error['$response'])?.headers?.['date'] ?? '')
        return result
      },
      { step: 'build' },
    )
    const reply = await client.send(command, { abortSignal })
    const next = reply.IsTruncated ? reply.NextContinuationToken : undefined
    const objects = (reply.Contents ?? []).map(({ Key = '', Size = 0, LastModified }) => ({
      key: Key,
      sizeBytes: Size,
      storedAtMs: LastModified?.getTime() ?? nowMs,
    }))
    const folders = (reply.CommonPrefixes ?? []).map(({ Prefix = '' }) => Prefix)
    // The SDK reads any XML or HTML as a listing, which would then seem to be empty.
    const isComplete = reply.IsTruncated === false || (Boolean(next) && next !== token)
    const isInside = [...objects.map((each) => each.key), ...folders].every((each) =>
      each.startsWith(key),
    )
    if (!isComplete || !isInside || Number.isNaN(nowMs)) throw notS3(this.#server)
    return { nowMs, objects, folders, next }
  }
}

/** Other servers than Amazon's seldom have a host name for each bucket, and no standard setting chooses the style. */
function needsPathStyle(endpoint: string | undefined): boolean {
  if (endpoint === undefined) return false
  const url = URL.parse(endpoint)
  if (url === null || !/^https?:$/.test(url.protocol)) throw new KnownFailure(invalidEndpoint)
  return !/\.amazonaws\.com(?:\.cn)?$/.test(url.hostname)
}

/** Any other reply with the status 404 can come from a missing bucket or from a proxy, and says nothing about the key. */
function unlessMissing(error: S3Error): undefined {
  if (error.Code === 'NoSuchKey') return undefined
  throw error
}

async function* blocksOf(
  { fd, sizeBytes }: RequestOf<'put'>,
  { abortSignal, progressed }: Deadline,
): AsyncGenerator<Uint8Array> {
  for (let position = 0; position < sizeBytes && !abortSignal.aborted; position += blockBytes) {
    const block = Buffer.allocUnsafe(Math.min(blockBytes, sizeBytes - position))
    const result = await readAt(fd, block, 0, block.byteLength, position).catch(() => undefined)
    if (result?.bytesRead !== block.byteLength)
      throw new KnownFailure(
        lasting('its temporary file cannot be read', 'check the disk of TMPDIR'),
      )
    progressed()
    yield block
    countGarbage(block.byteLength)
  }
}
