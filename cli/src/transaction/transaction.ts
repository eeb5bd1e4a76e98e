// `quorate txn` lists undecided transactions, and lets an operator check or decide a half message.
import type { Client } from '@quorate/client'
import { QuorateError, type TransactionSummary } from '@quorate/protocol'
import type { CliCommand } from '../common/command.ts'
import { confirmByName } from '../common/confirm.ts'
import { type ClientOptions, withClient } from '../common/connection.ts'
import { GuidedError, UsageError } from '../common/errors.ts'
import { type OutputRow, printList, printResult } from '../common/output.ts'
import { errorLine, printable, shortened, timeText } from '../common/text.ts'

export function define(txn: CliCommand): void {
  txn.example('quorate txn ls')
  txn
    .command('ls')
    .clientOptions()
    .description(
      'list undecided transactions by partition, oldest first; -o json includes the full errors',
    )
    .option(
      '--unanswered',
      'list only the half messages whose checks went unanswered and that need a manual decision',
    )
    .example('quorate txn ls --unanswered')
    .action(runList)
  txn
    .command('check <id>')
    .clientOptions()
    .description(
      'ask the producer group now whether to commit a half message; a unique suffix of the id is enough',
    )
    .example('quorate txn check 7f3a09c2')
    .action(runCheck)
  for (const decision of ['commit', 'rollback'] as const) {
    txn
      .command(`${decision} <id>`)
      .clientOptions()
      .description(
        decision === 'commit'
          ? 'commit an undecided half message, so that it is delivered'
          : 'roll back an undecided half message, so that it is never delivered',
      )
      .option('--yes', 'do not ask for confirmation')
      .example(`quorate txn ${decision} 7f3a09c2 --yes`)
      .action((id, options) => runDecide(id, decision, options))
  }
}

async function runList(options: ClientOptions & { readonly unanswered?: boolean }): Promise<void> {
  const format = options.output
  const filter = options.unanswered === true ? ({ state: 'unanswered' } as const) : {}
  const found = await withClient(options, ({ admin }) => admin.listTransactions(filter))
  printList(format, found, rowOf)
  const waiting = found.find(({ state }) => state === 'unanswered')
  if (found.length === 0) process.stderr.write(`no ${filter.state ?? 'undecided'} transactions\n`)
  else if (waiting !== undefined && format === 'table') {
    process.stderr.write(
      `ask again with: quorate txn check ${waiting.id}; or decide with txn commit or txn rollback\n`,
    )
  }
  if (format === 'table' && found.some(({ restored }) => restored)) {
    process.stderr.write(
      'a restored half message may have been committed after the backup, so a check cannot roll it back; compare it with your database, then use txn commit or txn rollback\n',
    )
  }
}

async function runCheck(id: string, options: ClientOptions): Promise<void> {
  checkId(id)
  // The timeout is longer than the time that a producer has to answer a check.
  const decision = await withClient(options, ({ admin }) =>
    admin.checkTransaction(id, { timeout: '20s' }).catch(guided),
  )
  printResult(options.output, { id, decision })
  if (decision === 'unknown')
    process.stderr.write('the half message is still undecided; to see why: quorate txn ls\n')
}

async function runDecide(
  id: string,
  wanted: 'commit' | 'rollback',
  options: ClientOptions & { readonly yes?: boolean },
): Promise<void> {
  checkId(id)
  const question = `${wanted === 'commit' ? 'deliver' : 'drop'} half message ${id}, whether or not its local transaction committed?`
  if (options.yes !== true) {
    await withClient(options, (client) => checkDecidable(client, id).catch(guided))
    await confirmByName(question, id, `half message ${id} was not decided`)
  }
  const decision = await withClient(options, ({ admin }) =>
    admin.decideTransaction(id, wanted).catch(guided),
  )
  if (decision !== wanted) {
    const error =
      decision === 'rollback'
        ? new QuorateError('QUORATE_ROLLED_BACK', id)
        : new QuorateError('QUORATE_TRANSACTION_ENDED', `${id} was committed before`)
    throw new GuidedError(error, {
      next: 'the first decision is final; make your own data consistent with it',
    })
  }
  printResult(options.output, { id, decision })
}

/** Refuses the id of an ordinary or a Kafka transaction, as the node would, before the user is asked to confirm. */
async function checkDecidable({ admin }: Pick<Client, 'admin'>, id: string): Promise<void> {
  const found = (await admin.listTransactions()).filter((each) =>
    each.id.endsWith(id.toLowerCase()),
  )
  if (found.length === 0 || found.some(({ kind }) => kind === 'half-message')) return
  throw new QuorateError(
    'QUORATE_INVALID_ARGUMENT',
    `${id} is a transaction, not a half message; it ends by itself at its deadline`,
  )
}

/**
 * Rethrows an error, and advises `quorate txn ls` if the id was refused. The id's format was already checked,
 * so a refusal means that it does not identify one undecided half message.
 */
function guided(error: unknown): never {
  const isOfId = error instanceof QuorateError && error.code === 'QUORATE_INVALID_ARGUMENT'
  throw isOfId ? new GuidedError(error, { next: 'quorate txn ls' }) : error
}

function checkId(id: string): void {
  if (/^[0-9a-f]{4,32}$/i.test(id)) return
  throw new UsageError(
    `the id, or its suffix, must be 4 to 32 hex digits, not ${printable(shortened(id, 40))}`,
  )
}

function rowOf(summary: TransactionSummary): OutputRow {
  const { id, kind, topic, partition, state, producerGroup = '', checks, lastError = '' } = summary
  return {
    id,
    kind,
    topic,
    partition,
    state: summary.restored ? `${state} (restored)` : state,
    started: timeText(summary.startedTimestampMs),
    producerGroup: shortened(producerGroup, 40),
    checks,
    lastError: errorLine(lastError),
  }
}
