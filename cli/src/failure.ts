// Formats the error of a failed command: its code, what happened and what to do next. The stack is
// printed only with `--verbose`. The exit code is 2 for a usage error and 1 for any other error.

import { type Stats, statSync } from 'node:fs'
import { userInfo } from 'node:os'
import { dirname, resolve } from 'node:path'
import { quorateErrorOf } from '@quorate/node/storage/disk/disk'
import { type ErrorCode, QuorateError } from '@quorate/protocol'
import { GuidedError, InterruptedError, UsageError } from './common/errors.ts'
import { printable } from './common/text.ts'

interface FailureContext {
  /** The command as typed, e.g. `quorate topic create`. */
  readonly command: string
  /** The topic that the command names, if any. */
  readonly topic?: string | undefined
  /** The flags with which a suggested command reaches the same cluster, each after a space. */
  readonly flags?: string
  /** Print the stack too. */
  readonly verbose: boolean
}

interface Failure {
  readonly text: string
  readonly exitCode: 1 | 2
}

/** These codes mean that the arguments were wrong, so they count as usage errors. */
const usageCodes: ReadonlySet<ErrorCode> = new Set([
  'QUORATE_INVALID_ARGUMENT',
  'QUORATE_INVALID_TOPIC',
])

export function describeFailure(thrown: unknown, context: FailureContext): Failure {
  if (thrown instanceof InterruptedError) {
    return { text: `\ninterrupted; ${thrown.message}\n`, exitCode: 1 }
  }
  const guide = thrown instanceof GuidedError ? thrown : undefined
  const error = quorateErrorOf(guide === undefined ? thrown : guide.cause)
  const { code, message, next } = whatHappened(error, context)
  const lines = [`${code}: ${guide?.headline ?? message}`]
  const found = error instanceof QuorateError ? causeText(error.cause) : undefined
  const cause = guide?.reason ?? found
  if (cause !== undefined && !message.includes(cause)) lines.push(`cause: ${cause}`)
  const usual = (guide?.next ?? next).replace(/(?<= )TOPIC\b/g, () => context.topic ?? 'TOPIC')
  lines.push(`next: ${permissionAdvice(error) ?? usual}`)
  for (const step of guide?.later ?? []) lines.push(`then: ${step}`)
  if (context.verbose && error instanceof Error) lines.push(String(error.stack))
  const isUsage = guide?.isUsage || error instanceof UsageError || usageCodes.has(code)
  const exitCode = isUsage ? 2 : 1
  // A message can repeat what a node or another user has chosen, such as a grant.
  const text = lines.join('\n').split('\n').map(printable).join('\n')
  return { text: `${text}\n`, exitCode }
}

type Steps = Readonly<Partial<Record<ErrorCode, string>>>

/** Replaces the advice to create the topic, for commands that need an existing one. */
const findTopic: Steps = { QUORATE_UNKNOWN_TOPIC: 'find the right name: quorate topic ls' }
const upgrade: Steps = { QUORATE_UNSUPPORTED: 'upgrade all nodes; see quorate cluster status' }
const changesAccess: Steps = {
  ...upgrade,
  QUORATE_UNKNOWN_OUTCOME: 'check whether the change took effect: quorate user ls',
}

/** `list` is the command that shows the effect. Repeating a command blindly could run a schedule twice. */
function changesTimer(list: string): Steps {
  const check = `check whether the command took effect before you repeat it: ${list}`
  return { ...findTopic, ...upgrade, QUORATE_UNKNOWN_OUTCOME: check, QUORATE_TIMEOUT: check }
}

const changesSchedule = changesTimer('quorate schedule ls TOPIC')
const stepsOf: Readonly<Record<string, Steps>> = {
  'quorate user add': changesAccess,
  'quorate user grant': changesAccess,
  'quorate user revoke': changesAccess,
  'quorate user rotate': changesAccess,
  'quorate user rm': changesAccess,
  'quorate cluster lock': changesAccess,
  'quorate cluster unlock': changesAccess,
  'quorate topic create': upgrade,
  'quorate topic alter': { ...findTopic, ...upgrade },
  'quorate produce': {
    ...upgrade,
    QUORATE_HELD_FULL: 'try again later; to see what is waiting: quorate delayed ls TOPIC',
  },
  'quorate cancel': { ...findTopic, ...upgrade },
  'quorate delayed ls': { ...findTopic, ...upgrade },
  'quorate delayed fire': changesTimer('quorate delayed ls TOPIC'),
  'quorate schedule ls': { ...findTopic, ...upgrade },
  'quorate schedule pause': changesSchedule,
  'quorate schedule resume': changesSchedule,
  'quorate schedule run': changesSchedule,
  'quorate consume': upgrade,
  'quorate backup create': {
    ...upgrade,
    QUORATE_STORAGE_FAILED:
      'check that path and its disk, then run the command again; earlier backups are not changed',
    QUORATE_BACKUP_DAMAGED:
      'copy the named file back from another copy of the backup directory, or give the command a new, empty one',
  },
  'quorate backup ls': {
    QUORATE_BACKUP_NOT_FOUND:
      'give the directory or bucket URL that you gave to quorate backup create; a run that failed or was interrupted adds no backup',
  },
  'quorate topic rm': {
    ...findTopic,
    QUORATE_TIMEOUT:
      'start the nodes that quorate cluster status shows as down; if a partition is permanently lost, see --force in quorate topic rm --help',
  },
  'quorate cluster move-partition': findTopic,
  'quorate group reset': {
    ...findTopic,
    QUORATE_UNKNOWN_OUTCOME:
      'check the position of the group with quorate group describe, or run the command again',
  },
  'quorate server format': {
    QUORATE_DATA_EXISTS: 'choose another file for --new-plan, or an empty directory for --data',
    QUORATE_WRONG_CLUSTER: 'check --backup and --data before you delete anything',
  },
  'quorate cluster replace-node': {
    QUORATE_NODE_ALIVE:
      'check the node id; if it is the right one, stop that node before you replace it',
  },
}

/** Matches the suggested commands that connect to the cluster. */
const clusterCommand =
  /quorate (?:cluster (?:status|degrade)|doctor|\w+ (?:create|describe|ls))(?<!backup \w+)\b(?: TOPIC| GROUP)?/g

/** Matches the advice that a node or the client library adds for programs. Here it would repeat the next step. */
const adviceForPrograms =
  /; (?:create it with: quorate topic create \S+|raise the option maxMessageBytes of topic \S+ to send it)/

function whatHappened(
  error: unknown,
  { command, flags = '' }: FailureContext,
): { readonly code: ErrorCode; readonly message: string; readonly next: string } {
  const help = `${command} --help`
  if (error instanceof UsageError) {
    return { code: 'QUORATE_INVALID_ARGUMENT', message: error.message, next: help }
  }
  if (error instanceof QuorateError) {
    const step = stepsOf[command]?.[error.code] ?? nextSteps[error.code]
    const next = usageCodes.has(error.code)
      ? help
      : step.replace(clusterCommand, (line) => line + flags)
    const message = error.message.replace(adviceForPrograms, '')
    return { code: error.code, message, next }
  }
  const message = error instanceof Error ? error.message : String(error)
  return { code: 'QUORATE_INTERNAL', message, next: nextSteps.QUORATE_INTERNAL }
}

/** Returns the message of the underlying error, such as `ENOENT: no such file or directory`. */
function causeText(cause: unknown): string | undefined {
  if (!(cause instanceof Error) || cause instanceof QuorateError) return undefined
  // Escape control characters, because the message of a JSON parse error quotes the input.
  return printable(cause.message.split('\n')[0] ?? '')
}

/**
 * Returns advice on file permissions if the error or one of its causes is a denied file access. Such an error
 * can have various codes, and their usual advice, such as "check the disk", would not help.
 */
function permissionAdvice(error: unknown): string | undefined {
  const denied = deniedAccessIn(error)
  if (denied === undefined) return undefined
  if (denied.code === 'EROFS') {
    return (
      `${denied.path} is on a read-only file system; under systemd, add its directory to ` +
      'ReadWritePaths, and otherwise check the mount and the kernel log'
    )
  }
  const found = nearestVisible(resolve(denied.path))
  if (found === undefined) return undefined
  const { path, stats } = found
  const user = currentUser()
  const mode = (stats.mode & 0o777).toString(8).padStart(3, '0')
  if (stats.uid === process.getuid?.()) {
    return `user ${user} owns ${path} (mode ${mode}) but was denied access; check its mode and that of its directory`
  }
  const owner = stats.uid === 0 ? 'root' : `uid ${stats.uid}`
  return (
    `user ${user} was denied access to ${path}, which belongs to ${owner} (mode ${mode}); ` +
    `run the command as that owner, or use chown to give quorate's files to ${user}`
  )
}

function deniedAccessIn(error: unknown): { code: string; path: string } | undefined {
  let denied: { code: string; path: string } | undefined
  const seen = new Set<Error>()
  // Use the innermost cause, because it has the operating system's error code.
  for (let link = error; link instanceof Error && !seen.has(link); link = link.cause) {
    seen.add(link)
    const { code = '', path } = link as NodeJS.ErrnoException
    if (/^(?:EACCES|EPERM|EROFS)$/.test(code) && path !== undefined) denied = { code, path }
  }
  return denied
}

/** Returns the path and stats of the file. If `stat` fails on it, uses the nearest ancestor on which `stat` works. */
function nearestVisible(path: string): { path: string; stats: Stats } | undefined {
  try {
    return { path, stats: statSync(path) }
  } catch {
    return dirname(path) === path ? undefined : nearestVisible(dirname(path))
  }
}

function currentUser(): string {
  try {
    return userInfo().username
  } catch {
    // Containers often run under a uid that has no name.
    return String(process.getuid?.())
  }
}

const status = 'quorate cluster status'
const report =
  "run the command again with --verbose, and report the output together with the node's log"
const otherFolder = 'choose an empty directory with --data'

/** The advice that is printed after `next:`. The type requires an entry for every error code. */
export const nextSteps: Readonly<Record<ErrorCode, string>> = {
  QUORATE_UNKNOWN_TOPIC: 'quorate topic create TOPIC, or find the right name: quorate topic ls',
  QUORATE_TOPIC_EXISTS: 'quorate topic describe TOPIC',
  QUORATE_INVALID_TOPIC: 'use only the characters A-Z a-z 0-9 . _ - in the name',
  QUORATE_NOT_ENOUGH_NODES: `ask for fewer --replicas, or see ${status}`,

  QUORATE_NOT_LEADER: `try again; if the error persists, see ${status}`,
  QUORATE_NO_LEADER: status,
  QUORATE_NO_QUORUM: status,
  QUORATE_UNKNOWN_OUTCOME:
    'check whether the command took effect before you repeat it: quorate topic describe TOPIC',
  QUORATE_TIMEOUT: status,
  QUORATE_DELIVERY_TIMEOUT: status,
  QUORATE_OVERLOADED: `try again later; if the error persists, see ${status}`,
  QUORATE_DEGRADED: 'try again later; quorate cluster degrade shows the cause',
  QUORATE_BACKLOG_FULL: 'try again later; to find the cause of the backlog: quorate doctor TOPIC',
  QUORATE_DISK_QUOTA_EXCEEDED: 'try again later; quorate user top shows the disk space of users',
  QUORATE_SHUTTING_DOWN: 'try again with --server and the address of another node',
  QUORATE_CONNECTION_FAILED:
    'start a cluster with quorate dev, or name a node with --server nats://HOST:PORT',
  QUORATE_CLOSED: 'run the command again',

  QUORATE_RECORD_TOO_LARGE:
    'if the record is smaller than 17MiB, allow it with quorate topic alter TOPIC --max-message-bytes SIZE; otherwise store the payload elsewhere and send a reference to it',
  QUORATE_BATCH_TOO_LARGE:
    'send smaller records, or allow up to 17MiB with quorate topic alter TOPIC --max-message-bytes SIZE',
  QUORATE_CORRUPT_BATCH: report,
  QUORATE_PRODUCER_FENCED: 'run the command again',
  QUORATE_OUT_OF_ORDER_SEQUENCE: report,
  QUORATE_UNKNOWN_PRODUCER: 'run the command again',
  QUORATE_PRODUCER_TABLE_FULL:
    'use fewer producers; a producer that has been idle for 1 hour makes room for a new one',
  QUORATE_OFFSET_OUT_OF_RANGE: 'quorate topic describe TOPIC shows the offsets of each partition',
  QUORATE_DECODE_FAILED: 'skip the record: pass the next offset to --from',
  QUORATE_SCHEMA_INVALID: 'correct the value',

  QUORATE_DISK_FULL: "free up space on the node's disk; the node retries every second",
  QUORATE_STORAGE_FAILED: 'check the disk of the node, then start the node again',
  QUORATE_STORAGE_DAMAGED: 'leave the data directory unchanged and see docs/troubleshooting.md',
  QUORATE_DATA_IN_USE: 'stop the process that uses it, or choose another directory with --data',
  QUORATE_DATA_NOT_FORMATTED: 'quorate server format --help',
  QUORATE_DATA_FOREIGN:
    'give the data directory of a node, such as .quorate/n1, or an empty directory',
  QUORATE_DATA_EXISTS: otherFolder,
  QUORATE_FORMAT_VERSION: 'use the version of quorate that wrote the data',
  QUORATE_WRONG_CLUSTER: 'check that all addresses and data directories belong to the same cluster',
  QUORATE_WRONG_NODE: 'check that the addresses are right and that no data directory was copied',

  QUORATE_INVALID_ARGUMENT: 'quorate --help',
  QUORATE_INVALID_REQUEST: report,
  QUORATE_UNKNOWN_SUBJECT: 'use the same version of quorate here and on the nodes',
  QUORATE_AUTHENTICATION:
    'pass a valid credentials file with --credentials FILE or QUORATE_CREDENTIALS',
  QUORATE_PERMISSION:
    'ask an admin for the missing right; quorate acl explain USER RIGHT RESOURCE prints the command that grants it',
  QUORATE_PAYLOAD_TOO_LARGE: 'send smaller records',
  QUORATE_UNSUPPORTED: 'quorate --help',
  QUORATE_INTERNAL: report,

  QUORATE_PORT_IN_USE:
    'choose another port (0 picks a free one), or stop the process that listens there',
  QUORATE_INSECURE_BIND:
    'give the node a certificate with quorate cert issue or --tls-cert, or add --insecure on a network you trust',
  QUORATE_NODE_VERSION: 'install Node.js 26, or run npm install --save-dev node@26',
  QUORATE_TOO_MANY_FILES: 'raise the limit that `ulimit -n` shows, and start it again',

  QUORATE_UNKNOWN_NODE: status,
  QUORATE_NODE_EXISTS: 'choose another id, or see quorate cluster replace-node --help',
  QUORATE_NODE_ALIVE: `check the node id with ${status}; if it is the right one, stop that node first`,
  QUORATE_NODE_LEAVING: `choose a node that is not being removed; see ${status}`,
  QUORATE_DATA_AT_RISK: `start every node that still has its disk; see ${status}`,
  QUORATE_NODE_IN_USE: 'quorate cluster remove-node --help',
  QUORATE_UNKNOWN_USER: 'check the name with quorate user ls',
  QUORATE_USER_EXISTS: 'choose another name, or change the user with quorate user grant or rotate',
  QUORATE_UNKNOWN_GROUP: 'check the name with quorate group ls',
  QUORATE_GROUP_CONFIG_MISMATCH:
    "use the group's order, or stop its members and change the order with quorate group reset",
  QUORATE_TOPIC_IN_USE: 'remove the cause and try again, or accept the risk with --force',
  QUORATE_GROUP_IN_USE:
    "stop the group's members first; to list them: quorate group describe GROUP",
  QUORATE_GROUPS_FULL: 'remove unused groups with quorate group rm',
  QUORATE_LEASE_LOST: 'continue with the next message; this one may be delivered again',
  QUORATE_HANDLER_TIMEOUT: 'find out what the handler is waiting for, or raise its timeout option',
  QUORATE_EVENT_LOOP_BLOCKED: 'move long computations to a worker thread',
  QUORATE_CONSUMER_STALLED: 'see what the group waits for: quorate group describe GROUP',
  QUORATE_TOO_SCATTERED:
    'select contiguous ranges, or replay or drop parked records first: quorate park ls',
  QUORATE_IDEMPOTENCY_MISMATCH: 'give each event its own idempotency key',
  QUORATE_IDEMPOTENCY_WINDOW_FULL:
    'send more slowly, or shorten the idempotency window: quorate topic alter --help',
  QUORATE_DELAY_TOO_LONG: 'give a shorter --delay',
  QUORATE_HELD_FULL: 'try again later; to list the undecided transactions: quorate txn ls',
  QUORATE_TRANSACTION_ABORTED: 'none of its records were stored; run the transaction again',
  QUORATE_UNDECIDED: 'do not send it again; check whether it is still undecided: quorate txn ls',
  QUORATE_TRANSACTION_ENDED: 'look for a missing await',
  QUORATE_ROLLED_BACK: 'undo the work, or send the record again',
  QUORATE_IN_PROGRESS: 'try again later',
  QUORATE_MOVE_IN_FLIGHT: `wait for the earlier moves to finish; see ${status}`,

  QUORATE_BACKUP_NOT_FOUND:
    'check the path and the chosen id or time, and list the backups: quorate backup ls DIRECTORY',
  QUORATE_BACKUP_DAMAGED:
    'copy the file back from another copy of the directory, or choose another backup with --backup-id',
  QUORATE_BACKUP_IN_USE: 'wait until the other backup has finished, then run the command again',
  QUORATE_BACKUP_FOREIGN:
    'choose an empty directory, or a new prefix in a bucket; each cluster needs its own',
  QUORATE_BACKUP_DISK_FULL:
    'free up space and run the command again; earlier backups are intact, and copied files are reused',
  QUORATE_BUCKET_FAILED: 'check the bucket and the AWS settings, then run the command again',
  QUORATE_BACKUP_INCOMPLETE:
    'fix the cause and run the command again; earlier backups are intact, and copied files are reused',
}
