// Shows one node.
import type { ClusterStatus, NodeStatus } from '@quorate/protocol'
import type { VNode } from 'preact'
import { counted, formatBytes } from '../../text/format.ts'
import { ActionButton } from '../../ui/action.tsx'
import { Badge, Figure, UserText } from '../../ui/figures.tsx'
import { Properties } from '../../ui/layout.tsx'
import { CanStop } from './can-stop.tsx'

export function NodeCard({ node, status }: { node: NodeStatus; status: ClusterStatus }): VNode {
  const leaving = status.leaving.find((each) => each.node === node.node)
  const metadataRole =
    node.node === status.metadataLeader
      ? 'leader'
      : status.metadataVoters.includes(node.node)
        ? 'voter'
        : 'learner'
  return (
    <section class="card node" aria-label={`Node ${node.node}`}>
      <div class="card-head">
        <h2>{node.node}</h2>
        {!node.up ? (
          <Badge tone="bad">Unreachable</Badge>
        ) : node.ready ? (
          <Badge tone="good">Ready</Badge>
        ) : (
          <Badge tone="warning">Not ready</Badge>
        )}
      </div>
      {node.up ? (
        <Properties
          rows={{
            Address: <UserText text={node.address} />,
            'Kafka address': node.kafka && <UserText text={node.kafka} />,
            'Kafka broker id': node.brokerId?.toString(),
            Zone: node.zone && <UserText text={node.zone} />,
            Leads: counted(node.leaders, 'partition'),
            Replicas: <Figure value={status.metadataLeader === null ? undefined : node.replicas} />,
            'Metadata log': metadataRole,
            'Free disk space': <Figure value={node.diskFreeBytes} format={formatBytes} />,
            Version: node.version,
            Leaving: leaving && `${counted(leaving.replicas, 'replica')} left to move`,
          }}
        />
      ) : (
        <p class="pad muted">
          Node {status.answeredBy} gets no answer from this node, so its state is unknown.
          {node.brokerId !== undefined && ` Its Kafka broker id is ${node.brokerId}.`}
        </p>
      )}
      <div class="card-foot">
        <ActionButton class="small" onlyReads opens={<CanStop kind="node" name={node.node} />}>
          Can it be stopped?
        </ActionButton>
      </div>
    </section>
  )
}
