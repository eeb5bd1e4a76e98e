// Lists the NATS and Kafka clients that are connected to the nodes, with their users.
import type { ConnectionSummary } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { call } from '../../api/client.ts'
import { usePagedLoad } from '../../api/paged.ts'
import { formatDuration } from '../../text/format.ts'
import { Segments, useQuery } from '../../ui/fields.tsx'
import { None, UserText } from '../../ui/figures.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { setQuery } from '../../ui/location.ts'
import { Await, Empty, Notice } from '../../ui/states.tsx'
import { type Column, figureColumn, More, Table } from '../../ui/table.tsx'
import { TopUsers } from './top-users.tsx'

const protocolNames = { kafka: 'Kafka', nats: 'NATS' }
const pageRows = 200

/** Makes a sortable column of a text that the client has chosen, and that may be empty. */
function textColumn(
  title: string,
  textOf: (row: ConnectionSummary) => string,
): Column<ConnectionSummary> {
  const cell = (row: ConnectionSummary): VNode =>
    textOf(row) === '' ? <None /> : <UserText text={textOf(row)} length={80} />
  return { title, sortBy: textOf, cell }
}

function formatSeconds(ms: number): string {
  return ms < 1000 ? '< 1 s' : formatDuration(ms - (ms % 1000))
}

const columns: readonly Column<ConnectionSummary>[] = [
  textColumn('Node', ({ node }) => node),
  textColumn('Protocol', ({ protocol, tls }) => protocolNames[protocol] + (tls ? ', TLS' : '')),
  textColumn('User', ({ user = '' }) => user),
  { ...textColumn('Client', ({ name = '' }) => name), kind: 'wide' },
  textColumn('Software', ({ software = '', version = '' }) => `${software} ${version}`.trim()),
  textColumn('Address', ({ address }) => address),
  figureColumn('Connected for', ({ ageMs }) => ageMs, formatSeconds),
  figureColumn('Idle for', ({ idleMs }) => idleMs, formatSeconds),
]

export function ConnectionsPage(): VNode {
  const asked = useQuery('protocol')
  const protocol = asked === 'kafka' || asked === 'nats' ? asked : undefined
  const [missing, setMissing] = useState<readonly string[]>([])
  const { loaded, more } = usePagedLoad(`${protocol}`, pageRows, async (after, _limit, signal) => {
    const reply = await call('listConnections', { protocol, after }, signal)
    // Only the request for the first page asks all nodes.
    if (after === undefined) setMissing(reply.missing)
    return { items: reply.connections, next: reply.next }
  })
  return (
    <Page
      title="Connections"
      description="These clients are connected to the nodes. Most clients have several connections."
      actions={
        <Segments<string>
          label="Connections to show"
          value={protocol ?? ''}
          choices={[['', 'All'], ...Object.entries(protocolNames)]}
          onInput={(next) => setQuery({ protocol: next })}
        />
      }
    >
      {missing.length > 0 && (
        <Notice tone="warning">
          There was no answer from {missing.join(' and ')}, so the list may be incomplete.
        </Notice>
      )}
      <TopUsers />
      <Card>
        <Await loaded={loaded}>
          {(rows) =>
            rows.length === 0 ? (
              <Empty
                icon="connections"
                title={`No ${protocol ? `${protocolNames[protocol]} ` : ''}client is connected`}
              />
            ) : (
              <Table
                label="Connections"
                rows={rows}
                rowsAtOnce={Number.POSITIVE_INFINITY}
                keyOf={({ node, cid }) => `${node} ${cid}`}
                columns={columns}
              />
            )
          }
        </Await>
        {more && <More note="There are more connections." label="Load more" onClick={more} />}
      </Card>
    </Page>
  )
}
