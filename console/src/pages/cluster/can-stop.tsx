// Answers whether a node, or all nodes of a zone, can be stopped.
import type { CanStopReply } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { useLoad } from '../../api/load.ts'
import { counted } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { Dialog } from '../../ui/action.tsx'
import { Await, current, Notice } from '../../ui/states.tsx'

export function CanStop({ kind, name }: { kind: 'node' | 'zone'; name: string }): VNode {
  const isZone = kind === 'zone'
  const subject = isZone ? `zone ${name}` : name
  const loaded = useLoad<Omit<CanStopReply, 'node'>>(subject, (signal) =>
    isZone
      ? call('canStopZone', { zone: name }, signal)
      : call('canStopNode', { node: name }, signal),
  )
  const line = command(isZone ? 'cluster can-stop --zone' : 'cluster can-stop', [name])
  return (
    <Dialog title={`Can ${subject} be stopped?`} command={line}>
      <Await loaded={{ ...loaded, data: current(loaded) }}>
        {({ canStop, checked, count, groups }) =>
          canStop ? (
            <Notice tone="good">
              Yes. Every log with a replica {isZone ? 'in' : 'on'} {subject} keeps its quorum (
              {counted(checked, 'log')} checked).
            </Notice>
          ) : (
            <Notice tone="bad">
              No. Without {subject}, {counted(count, 'log')} would have no quorum:{' '}
              {groups
                .slice(0, 20)
                .map(({ topic, partition }) =>
                  topic === null ? 'the metadata log' : `${topic}/${partition}`,
                )
                .join(', ')}
              {count > 20 ? ', and more.' : '.'}
            </Notice>
          )
        }
      </Await>
    </Dialog>
  )
}
