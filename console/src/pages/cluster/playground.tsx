// The playground of `quorate dev`. The user breaks nodes under a demo load, and sees that no record is lost.
import type {
  DemoLoadState,
  PartitionSummary,
  PlaygroundAction,
  PlaygroundState,
} from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { fetchJson } from '../../api/client.ts'
import { refreshAll, useLoad } from '../../api/load.ts'
import { counted, formatCount, sentence } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { visible } from '../../text/user-text.ts'
import { Badge, type Tone } from '../../ui/figures.tsx'
import { Icon } from '../../ui/icon.tsx'
import { Page, Stat } from '../../ui/layout.tsx'
import { GroupLink, TopicLink } from '../../ui/links.tsx'
import { Await, current, errorText, Notice } from '../../ui/states.tsx'
import { ChangeLog } from './change-log.tsx'
import { PartitionGrid, usePartitions } from './grid.tsx'

type NodeState = PlaygroundState['nodes'][number]['state']
type Send = (method: 'POST' | 'PUT', path: string, body: object, line?: string) => void

export function PlaygroundPage(): VNode {
  const loaded = useLoad(
    'playground',
    (signal) => fetchJson<PlaygroundState>('GET', 'api/playground', undefined, signal),
    500,
  )
  // The demo load makes this request look expensive. Polling less often because of that would show a new leader late.
  const partitions = usePartitions(undefined, 1000, { ignoresCost: true })
  const [last, setLast] = useState<{ line?: string | undefined; error?: Error }>({})
  const send: Send = (method, path, body, line) => {
    setLast({ line })
    fetchJson(method, `api/playground/${path}`, body).then(refreshAll, (error: Error) =>
      setLast({ line, error }),
    )
  }
  const running = loaded.data?.load.running === true
  return (
    <Page
      title="Playground"
      description="Start the demo load, then kill a node that leads partitions. Another node takes over, and no acknowledged record is lost."
      actions={
        <button
          type="button"
          role="switch"
          aria-checked={running}
          class="button switch"
          disabled={loaded.data === undefined}
          onClick={() => send('PUT', 'load', { running: !running })}
        >
          <span class="knob" />
          Demo load
        </button>
      }
    >
      <Await loaded={{ ...loaded, data: current(loaded) }}>
        {({ nodes, load }) => (
          <>
            <Counters load={load} />
            <div class="nodes">
              {nodes.map(({ node, state }) => (
                <NodeControls
                  key={node}
                  node={node}
                  state={state}
                  partitions={current(partitions)}
                  send={send}
                />
              ))}
            </div>
            {last.error ? (
              <Notice tone="bad">{errorText(last.error)}</Notice>
            ) : (
              last.line && (
                <p class="muted">
                  On the command line: <code>{last.line}</code>
                </p>
              )
            )}
            <div class="columns uneven">
              <PartitionGrid partitions={partitions} nodes={nodes.map(({ node }) => node)} />
              <ChangeLog />
            </div>
          </>
        )}
      </Await>
    </Page>
  )
}

function Counters({ load }: { load: DemoLoadState }): VNode {
  const toneOf = (count: number | undefined): Tone | undefined =>
    count === undefined ? undefined : count === 0 ? 'good' : 'bad'
  const hasStarted = load.sent > 0
  const checked = hasStarted ? `of ${formatCount(load.checked)} checked` : 'by the history checker'
  return (
    <>
      <dl class="stats" aria-label="Demo load">
        <Stat
          label="Sent"
          note={<>to {hasStarted ? <TopicLink topic={load.topic} /> : load.topic}</>}
          value={load.sent}
        />
        <Stat
          label="Acknowledged"
          note={
            load.unconfirmed === 0
              ? 'on disk at a quorum'
              : `${formatCount(load.unconfirmed)} more sends failed`
          }
          value={load.acknowledged}
        />
        <Stat
          label="Handled"
          note={
            <>
              by {hasStarted ? <GroupLink group={load.group} /> : load.group}
              {load.redelivered > 0 && `, ${formatCount(load.redelivered)} again`}
            </>
          }
          value={load.handled}
        />
        <Stat label="Dead letters" note="fail on purpose" value={load.deadLettered} />
        <Stat label="Lost" tone={toneOf(load.lost)} note={checked} value={load.lost} />
        <Stat
          label="Duplicated"
          tone={toneOf(load.duplicated)}
          note={checked}
          value={load.duplicated}
        />
      </dl>
      {load.unconfirmed > 0 && (
        <Notice tone="neutral">
          {counted(load.unconfirmed, 'send')} ended with an error during an outage. The producer was
          told so, and these records do not count as lost. Some of them may have been stored anyway,
          so the group can handle more records than were acknowledged.
        </Notice>
      )}
      {load.problems.map((problem) => (
        <Notice key={problem} tone="warning">
          {sentence(visible(problem))}
        </Notice>
      ))}
    </>
  )
}

const states: Readonly<Record<NodeState, readonly [Tone, string]>> = {
  running: ['good', 'Running'],
  starting: ['neutral', 'Starting'],
  stopped: ['bad', 'Stopped'],
  frozen: ['warning', 'Frozen'],
  isolated: ['warning', 'Isolated'],
}

const actions: readonly {
  action: PlaygroundAction
  label: string
  effect: string
  from: readonly NodeState[]
}[] = [
  {
    action: 'kill',
    label: 'Kill',
    effect: 'Ends the process with SIGKILL, as in a crash.',
    from: ['running', 'starting', 'frozen', 'isolated'],
  },
  {
    action: 'freeze',
    label: 'Freeze',
    effect: 'Suspends the process, while its connections stay open.',
    from: ['running'],
  },
  {
    action: 'isolate',
    label: 'Isolate',
    effect: 'Cuts the node off from the other nodes.',
    from: ['running'],
  },
  {
    action: 'heal',
    label: 'Heal',
    effect: 'Undoes freeze and isolate.',
    from: ['frozen', 'isolated'],
  },
  {
    action: 'restart',
    label: 'Restart',
    effect: 'Starts the node again with its data.',
    from: ['running', 'stopped', 'frozen', 'isolated'],
  },
]

interface NodeControlsProps {
  readonly node: string
  readonly state: NodeState
  readonly partitions: readonly PartitionSummary[] | undefined
  readonly send: Send
}

function NodeControls({ node, state, partitions, send }: NodeControlsProps): VNode {
  const [tone, label] = states[state]
  const leads = state === 'stopped' ? 0 : partitions?.filter(({ leader }) => leader === node).length
  const remedy =
    state === 'stopped'
      ? 'restart'
      : state === 'frozen' || state === 'isolated'
        ? 'heal'
        : undefined
  return (
    <section class="card node" aria-label={`Node ${node}`}>
      <div class="card-head">
        <h2>{node}</h2>
        <Badge tone={tone}>{label}</Badge>
      </div>
      <p class={`pad change ${leads ? '' : 'muted'}`}>
        {!!leads && (
          <span class="leader">
            <Icon name="leader" />
          </span>
        )}
        {leads === undefined
          ? 'It is unknown what it leads'
          : leads === 0
            ? 'Leads no partition'
            : `Leads ${counted(leads, 'partition')}`}
      </p>
      <div class="card-foot buttons">
        {actions.map(({ action, label: text, effect, from }) => (
          <button
            key={action}
            type="button"
            class={`button small ${action === remedy ? 'primary' : ''}`}
            title={`${effect}\n${command(`dev ${action}`, [node])}`}
            disabled={!from.includes(state)}
            onClick={() =>
              send(
                'POST',
                `nodes/${encodeURIComponent(node)}/${action}`,
                {},
                command(`dev ${action}`, [node]),
              )
            }
          >
            {text}
          </button>
        ))}
      </div>
    </section>
  )
}
