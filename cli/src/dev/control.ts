// Both ends of the control socket through which commands such as `quorate dev kill` reach the
// running `dev`. It is a Unix socket in the data directory that only its owner can open, so the
// network cannot reach it. A connection carries one line of JSON in each direction; the format is
// internal. The server passes requests to faults.ts.

import { once } from 'node:events'
import { chmodSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { dataFolderHolder } from '@quorate/node/storage/folder/lock.io'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { Mismatch, readJson, s } from '@quorate/protocol/private'
import { GuidedError } from '../common/errors.ts'
import { folderError } from '../common/folder-error.ts'
import {
  type DevFaults,
  type DevNodeStatus,
  type FaultAction,
  type FaultOutcome,
  faultActions,
} from './faults.ts'
import { processState } from './system-process.ts'

export interface ControlRequest {
  readonly action: FaultAction | 'status'
  /** The id of the node to act on. It is absent for `status`, and for a `heal` of all nodes. */
  readonly id?: string | undefined
}

const requestSchema = s.anyOf(
  s.inline({ action: s.oneOf('status') }),
  s.inline({ action: s.oneOf('heal'), id: s.optional(s.text) }),
  s.inline({ action: s.oneOf(...faultActions), id: s.text }),
)

export interface ControlReply {
  readonly nodes?: readonly DevNodeStatus[]
  /** The address of the console, which comes with `nodes`. */
  readonly console?: string | undefined
  readonly outcomes?: readonly FaultOutcome[]
  readonly error?: { readonly code: ErrorCode; readonly detail: string | undefined }
}

export interface DevControl {
  close(): void
}

type Faults = Pick<DevFaults, 'status' | 'apply' | 'healAll'>

/** The maximum length of a Unix socket's path. Longer paths do not work on every platform. */
const socketPathBytesMax = 100
const requestLengthMax = 4096

export function controlPath(folder: string): string {
  return join(folder, 'dev.sock')
}

/**
 * Starts listening on the control socket, `dev.sock`. The caller must hold the lock of the data directory. If
 * the socket's path would be too long, the socket is created in a private temporary directory and `dev.sock`
 * is a symbolic link to it.
 */
export async function openDevControl(
  folder: string,
  faults: Faults,
  consoleUrl?: string,
): Promise<DevControl> {
  const path = controlPath(folder)
  rmSync(path, { force: true })
  const fits = Buffer.byteLength(path) <= socketPathBytesMax
  const temporary = fits ? undefined : mkdtempSync(join(tmpdir(), 'quorate-dev-'))
  const address = temporary === undefined ? path : controlPath(temporary)
  const server = createServer((socket) => serve(socket, (line) => answer(line, faults, consoleUrl)))
  const close = (): void => {
    server.close()
    rmSync(path, { force: true })
    if (temporary !== undefined) rmSync(temporary, { recursive: true, force: true })
  }
  try {
    await once(server.listen({ path: address }), 'listening')
    chmodSync(address, 0o600)
    if (address !== path) symlinkSync(address, path)
  } catch (error) {
    close()
    throw error
  }
  // Ignore errors in accepting a connection. The connecting command reports them, and `dev` must keep running.
  server.on('error', () => {})
  return { close }
}

function serve(socket: Socket, replyTo: (line: string) => Promise<ControlReply>): void {
  // Ignore socket errors, so that an action finishes even if the command that requested it has exited.
  socket.on('error', () => {})
  let text = ''
  const receive = (piece: string): void => {
    text += piece
    if (!text.includes('\n') && text.length <= requestLengthMax) return
    socket.off('data', receive)
    void replyTo(text)
      .catch(errorReply)
      .then((reply) => socket.end(`${JSON.stringify(reply)}\n`))
  }
  socket.setEncoding('utf8').on('data', receive)
}

async function answer(
  line: string,
  faults: Faults,
  consoleUrl: string | undefined,
): Promise<ControlReply> {
  const request = readJson(requestSchema, line)
  if (request instanceof Mismatch)
    throw new QuorateError('QUORATE_INVALID_REQUEST', 'quorate dev does not know this command')
  if (request.action === 'status') return { nodes: await faults.status(), console: consoleUrl }
  if (request.id === undefined) return { outcomes: await faults.healAll() }
  return { outcomes: [await faults.apply(request.action, request.id)] }
}

function errorReply(error: Error): ControlReply {
  if (error instanceof QuorateError) return { error: { code: error.code, detail: error.detail } }
  return { error: { code: 'QUORATE_INTERNAL', detail: error.message } }
}

/**
 * How long to wait for a reply from `dev`. It exceeds the slowest action: a restart that uses its full stop
 * and start timeouts.
 */
const replyTimeoutMs = 120_000

/**
 * Sends one request to the `dev` that runs on a data directory. Rejects with the error of the action, or with the
 * reason why `dev` cannot be reached. It checks the directory's lock to find out whether `dev` is running, so stale
 * files from an earlier run do not matter. It never signals a process.
 */
export async function askDev(folder: string, request: ControlRequest): Promise<ControlReply> {
  const pid = await dataFolderHolder(folder).catch((error: unknown) => {
    throw folderError(error, `--data ${folder}`)
  })
  if (pid === undefined) {
    const next =
      'run this in the directory where quorate dev was started, or name its data directory with --data'
    throw unreachable(`quorate dev is not running in ${folder}`, next)
  }
  if (processState(pid) === 'frozen') {
    throw unreachable(`quorate dev (pid ${pid}) is suspended`, 'resume it with fg in its terminal')
  }
  const text = await exchange(folder, request).catch((cause: unknown) => {
    if (cause instanceof QuorateError) throw cause
    const detail = `process ${pid} uses ${folder} but accepts no commands`
    const next =
      'wait until quorate dev says that it is ready, and check that --data names the directory of the cluster and not of one node'
    throw unreachable(detail, next, cause)
  })
  if (!text.endsWith('\n')) {
    throw unreachable(`quorate dev (pid ${pid}) ended before it answered`, 'start it again')
  }
  const reply = JSON.parse(text) as ControlReply
  if (reply.error !== undefined) throw new QuorateError(reply.error.code, reply.error.detail)
  return reply
}

async function exchange(folder: string, request: ControlRequest): Promise<string> {
  const socket = connect({ path: realpathSync(controlPath(folder)) })
  socket.setTimeout(replyTimeoutMs, () => {
    const detail = `quorate dev did not answer within ${replyTimeoutMs / 1000} s`
    socket.destroy(new QuorateError('QUORATE_TIMEOUT', detail))
  })
  socket.write(`${JSON.stringify(request)}\n`)
  return (await socket.setEncoding('utf8').toArray()).join('')
}

function unreachable(detail: string, next: string, cause?: unknown): GuidedError {
  return new GuidedError(new QuorateError('QUORATE_CONNECTION_FAILED', detail, { cause }), { next })
}
