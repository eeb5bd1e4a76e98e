// Lists the undecided transactions, and lets an operator check or decide a half message.
import type { TransactionSummary } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../api/client.ts'
import { usePagedLoad } from '../api/paged.ts'
import { counted } from '../text/format.ts'
import { command } from '../text/shell.ts'
import { ActionButton, ActionDialog } from '../ui/action.tsx'
import { Segments, useQuery } from '../ui/fields.tsx'
import { Badge, None, Time, UserText } from '../ui/figures.tsx'
import { Card, Page } from '../ui/layout.tsx'
import { TopicLink } from '../ui/links.tsx'
import { setQuery } from '../ui/location.ts'
import { Await, Empty } from '../ui/states.tsx'
import { type Column, More, Table } from '../ui/table.tsx'

const columns: readonly Column<TransactionSummary>[] = [
  {
    title: 'Id',
    cell: ({ id }) => (
      <span class="mono" title={id}>
        {/0{20}$/.test(id) ? `${id.slice(0, 8)}…` : `…${id.slice(-8)}`}
      </span>
    ),
  },
  { title: 'Kind', cell: ({ kind }) => (kind === 'half-message' ? 'Half message' : 'Transaction') },
  {
    title: 'Partition',
    cell: ({ topic, partition }) => (
      <>
        <TopicLink topic={topic} /> <span class="muted">/</span> {partition}
      </>
    ),
  },
  {
    title: 'State',
    cell: ({ state, restored }) => (
      <>
        {state === 'open' ? (
          <Badge tone="neutral">Open</Badge>
        ) : (
          <Badge tone="warning">Unanswered</Badge>
        )}
        {restored && (
          <span class="wrap muted">
            <br />
            Restored from a backup, so a check cannot roll it back.
          </span>
        )}
      </>
    ),
  },
  {
    title: 'Started',
    cell: ({ startedTimestampMs }) => <Time ms={startedTimestampMs} isRelative />,
  },
  {
    title: 'Producer group',
    kind: 'wide',
    cell: ({ producerGroup, checks = 0, lastError }) =>
      producerGroup === undefined ? (
        <None />
      ) : (
        <span class="wrap">
          <UserText text={producerGroup} />
          <br />
          <span class="muted">
            {counted(checks, 'check')}
            {lastError && (
              <>
                : <UserText text={lastError} />
              </>
            )}
          </span>
        </span>
      ),
  },
  {
    title: 'Actions',
    kind: 'controls',
    cell: (row) =>
      row.kind === 'half-message' && (
        <span class="row">
          <ActionButton class="small" opens={<Check transaction={row} />}>
            Check
          </ActionButton>
          <ActionButton class="small" opens={<Decide transaction={row} decision="commit" />}>
            Commit
          </ActionButton>
          <ActionButton class="small" opens={<Decide transaction={row} decision="rollback" />}>
            Roll back
          </ActionButton>
        </span>
      ),
  },
]

export function TransactionsPage(): VNode {
  const state = useQuery('state') === 'unanswered' ? 'unanswered' : undefined
  const { loaded, more } = usePagedLoad(`${state}`, 100, async (after, _limit, signal) => {
    const { transactions, next } = await call('listTransactions', { state, after }, signal)
    return { items: transactions, next }
  })
  return (
    <Page
      title="Transactions"
      description="These transactions are not decided yet. A half message is unanswered if no producer could say whether to commit it."
      actions={
        <Segments<string>
          label="Transactions to show"
          value={state ?? ''}
          choices={[
            ['', 'All'],
            ['unanswered', 'Unanswered'],
          ]}
          onInput={(next) => setQuery({ state: next })}
        />
      }
    >
      <Card>
        <Await loaded={loaded}>
          {(rows) =>
            rows.length === 0 ? (
              <Empty
                icon="good"
                title={state ? 'No half message is unanswered' : 'Every transaction is decided'}
              />
            ) : (
              <Table
                label="Transactions"
                rows={rows}
                keyOf={({ id, topic, partition, startedTimestampMs }) =>
                  `${id} ${topic} ${partition} ${startedTimestampMs}`
                }
                columns={columns}
              />
            )
          }
        </Await>
        {more && <More note="There are newer transactions." label="Load more" onClick={more} />}
      </Card>
    </Page>
  )
}

const checkPollMs = 250
const checkWaitMs = 15_000

function Check({
  transaction: { id, producerGroup = '' },
}: {
  transaction: TransactionSummary
}): VNode {
  const run = async (): Promise<string> => {
    const untilMs = performance.now() + checkWaitMs
    let { decision } = await call('checkTransaction', { id })
    while (decision === undefined && performance.now() < untilMs) {
      await new Promise((resolve) => setTimeout(resolve, checkPollMs))
      decision = (await call('checkTransaction', { id, dryRun: true })).decision
    }
    if (decision === 'commit') return 'The producer has committed the half message.'
    if (decision === 'rollback') return 'The producer has rolled the half message back.'
    throw new Error('The producer group gave no decision, so the half message is still undecided.')
  }
  return (
    <ActionDialog
      title="Check a half message"
      confirm="Check now"
      command={command('txn check', [id])}
      run={run}
    >
      <p>
        This asks a member of the producer group <UserText text={producerGroup} /> whether its local
        transaction has committed, and follows its answer.
      </p>
    </ActionDialog>
  )
}

function Decide({
  transaction: { id, topic },
  decision,
}: {
  transaction: TransactionSummary
  decision: 'commit' | 'rollback'
}): VNode {
  const confirm = decision === 'commit' ? 'Commit' : 'Roll back'
  const run = async (): Promise<string> => {
    const reply = await call('decideTransaction', { id, decision })
    const outcome = reply.decision === 'commit' ? 'committed' : 'rolled back'
    if (reply.decision !== decision)
      throw new Error(`The half message had already been ${outcome}.`)
    return `The half message is ${outcome}.`
  }
  return (
    <ActionDialog
      title={`${confirm} a half message`}
      confirm={confirm}
      isFinal
      command={command(`txn ${decision}`, [id])}
      run={run}
    >
      <p>
        {decision === 'commit'
          ? `Its records will be delivered to the groups of ${topic}.`
          : `Its records for ${topic} will be discarded.`}{' '}
        Look in the producer’s database first, and {confirm.toLowerCase()} only if the local
        transaction {decision === 'commit' ? 'has' : 'has not'} committed.
      </p>
    </ActionDialog>
  )
}
