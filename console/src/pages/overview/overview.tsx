// The first page. It says whether the cluster is healthy, what doctor has found, and how busy the cluster is.
import type { ClusterStatus, GroupSummary } from '@quorate/protocol'
import type { VNode } from 'preact'
import { call } from '../../api/client.ts'
import { sumOf, useDiagnoses, useGroups, useStatus, useTopics } from '../../api/listings.ts'
import { useLoad } from '../../api/load.ts'
import type { Session } from '../../api/session.ts'
import { counted } from '../../text/format.ts'
import { visibleShellWord } from '../../text/shell.ts'
import { ActionButton } from '../../ui/action.tsx'
import { CommandLine } from '../../ui/code.tsx'
import { Badge, type Tone } from '../../ui/figures.tsx'
import { History } from '../../ui/history.tsx'
import { Card, Page, Stat } from '../../ui/layout.tsx'
import { Await, current, Empty, Notice } from '../../ui/states.tsx'
import { clusterProblems, ProblemList, underReplicatedPartitions } from '../cluster/problems.tsx'
import { Findings } from '../groups/findings.tsx'
import { CreateTopic } from '../topics/dialogs.tsx'

export function OverviewPage({ session }: { session: Session }): VNode {
  if (session.seesCluster) return <ClusterOverview hasPlayground={session.playground === true} />
  return (
    <Page title="Overview">
      <Notice tone="neutral">
        You see only the topics and groups that you have a right to. The state of the cluster needs
        the role monitor.
      </Notice>
      <Doctor />
    </Page>
  )
}

function ClusterOverview({ hasPlayground }: { hasPlayground: boolean }): VNode {
  // All requests start here, so that none waits for the reply to another.
  const status = useStatus()
  const groups = current(useGroups())
  // The status also counts the dead-letter queues.
  const topics = current(useTopics())?.length
  const leaderless = current(
    useLoad(
      'leaderless',
      async (signal) => (await call('listPartitions', { limit: 1 }, signal)).leaderless,
      5000,
    ),
  )
  const problems = status.data && clusterProblems(status.data, leaderless)
  // Without a metadata leader, a node that has just started counts no topics, whatever its disk holds.
  const isEmpty = status.data?.topics === 0 && status.data.metadataLeader !== null
  // Without a quorum, doctor only repeats for each topic what the page already says.
  const isDown = status.error !== undefined || status.data?.metadataLeader === null
  return (
    <Page
      title="Overview"
      badge={
        problems &&
        leaderless !== undefined &&
        !status.error && <Verdict tones={problems.map(({ tone }) => tone)} />
      }
    >
      <Await loaded={status}>
        {(data) => (
          <>
            <ProblemList problems={problems ?? []} />
            <Figures status={data} leaderless={leaderless} groups={groups} topics={topics} />
          </>
        )}
      </Await>
      {isEmpty ? <FirstSteps hasPlayground={hasPlayground} /> : !isDown && <Doctor />}
      {!isEmpty && !(status.error && !status.data) && (
        <History
          of={{}}
          plots={[
            {
              title: 'Throughput',
              unit: 'rate',
              series: { produced: 'Produced', acknowledged: 'Handled', failed: 'Failed' },
            },
            {
              title: 'Commit latency',
              unit: 'duration',
              series: { commitP50Ms: 'Median', commitP99Ms: '99th percentile' },
            },
          ]}
        />
      )}
    </Page>
  )
}

function Verdict({ tones }: { tones: readonly Tone[] }): VNode {
  if (tones.includes('bad')) return <Badge tone="bad">The cluster is failing</Badge>
  if (tones.includes('warning')) return <Badge tone="warning">The cluster needs attention</Badge>
  return <Badge tone="good">The cluster is healthy</Badge>
}

function Figures({
  status,
  leaderless,
  groups,
  topics,
}: {
  status: ClusterStatus
  leaderless: number | undefined
  groups: readonly GroupSummary[] | undefined
  topics: number | undefined
}): VNode {
  const up = status.nodes.filter((node) => node.up).length
  // Only a leader knows which of its replicas are behind.
  const underReplicated = underReplicatedPartitions(status) || (leaderless === 0 ? 0 : undefined)
  const deadLetters = groups && sumOf(groups, (group) => group.deadLetters)
  return (
    <dl class="stats">
      <Stat label="Nodes up" tone={up < status.nodes.length ? 'warning' : undefined}>
        {up} of {status.nodes.length}
      </Stat>
      <Stat label="Topics" value={topics} />
      <Stat
        label="Leaderless"
        note="partitions"
        tone={leaderless ? 'bad' : undefined}
        value={leaderless}
      />
      <Stat
        label="Under-replicated"
        note="partitions, including those of dead letters"
        tone={underReplicated ? 'warning' : undefined}
        value={underReplicated}
      />
      <Stat
        label="Lag"
        note={
          groups && `records in ${counted(new Set(groups.map(({ group }) => group)).size, 'group')}`
        }
        value={groups && sumOf(groups, (group) => group.lag)}
      />
      <Stat label="Dead letters" tone={deadLetters ? 'warning' : undefined} value={deadLetters} />
    </dl>
  )
}

function Doctor(): VNode {
  return (
    <Card title="Findings">
      <Await loaded={useDiagnoses()}>
        {(diagnoses) => <Findings diagnoses={diagnoses} onlyProblems />}
      </Await>
    </Card>
  )
}

function FirstSteps({ hasPlayground }: { hasPlayground: boolean }): VNode {
  const url = new URL('api/v1/topics/orders', location.href).href
  const curl = "curl -H 'Content-Type: application/json'"
  return (
    <Card>
      <Empty icon="send" title="Send your first record">
        <p>The cluster has no topics yet. Create one here, or run one of these in a terminal.</p>
        <div class="row">
          <ActionButton class="primary" icon="plus" opens={<CreateTopic />}>
            Create a topic
          </ActionButton>
          {hasPlayground && (
            <a class="button" href="#/playground">
              Open the playground
            </a>
          )}
        </div>
        <div class="stack steps">
          <CommandLine
            text={`npx quorate topic create orders\necho '{"id":1}' | npx quorate produce orders`}
          />
          <CommandLine
            text={`${curl} -X PUT ${visibleShellWord(url)}\n${curl} -d '{"valueJson":{"id":1}}' ${visibleShellWord(`${url}/records`)}`}
          />
        </div>
      </Empty>
    </Card>
  )
}
