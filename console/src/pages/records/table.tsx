// Lists records with the beginning of their values.
import type { ReadRecord } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { counted, formatBytes } from '../../text/format.ts'
import { Badge, Bytes, Time, ValueStart } from '../../ui/figures.tsx'
import { RecordLink } from '../../ui/links.tsx'
import { Table } from '../../ui/table.tsx'

export function RecordTable({ records }: { records: readonly ReadRecord[] }): VNode {
  return (
    <Table
      label="Records"
      opensRows
      rows={records}
      keyOf={({ id }) => id}
      rowsAtOnce={Number.POSITIVE_INFINITY}
      columns={[
        {
          title: 'Partition / offset',
          cell: ({ id, partition, offset }) => (
            <RecordLink id={id} label={`${partition} / ${offset}`} />
          ),
        },
        { title: 'Time', cell: ({ timestampMs }) => <Time ms={timestampMs} /> },
        {
          title: 'Key',
          cell: ({ key, keyBase64, large }) =>
            large ? (
              <span class="muted">Too large to list</span>
            ) : (
              <Bytes text={key} base64={keyBase64} length={32} />
            ),
        },
        {
          title: 'Value',
          kind: 'wide',
          cell: (record) =>
            record.undecodable === undefined ? (
              <ValueStart record={record} />
            ) : (
              <Badge tone="bad">
                A batch of {counted(record.undecodable, 'record')} cannot be decoded
              </Badge>
            ),
        },
        { title: 'Size', kind: 'number', cell: ({ valueBytes }) => formatBytes(valueBytes) },
      ]}
    />
  )
}
