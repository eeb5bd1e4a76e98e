// The dialogs that pause, resume, reset and delete a group, and that select records to park or forward.
import type { GroupDescription, GroupReset } from '@quorate/protocol'
import { durationUnits, parseAmount } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { type Arguments, call } from '../../api/client.ts'
import { sumOf } from '../../api/listings.ts'
import { counted } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { visible } from '../../text/user-text.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { SelectField, TextField, TimeKindField } from '../../ui/fields.tsx'
import { go, href } from '../../ui/location.ts'
import { isKafkaGroup } from './list.tsx'
import { SelectionAction } from './set-aside.tsx'

interface GroupProps {
  readonly group: string
  /** The topics of the group. Only a group that is deleted may have none. */
  readonly topics: readonly GroupDescription[]
}

export function PauseGroup({ group, resumes }: { group: string; resumes: boolean }): VNode {
  const confirm = resumes ? 'Resume' : 'Pause'
  const run = async (): Promise<string> => {
    await call(resumes ? 'resumeGroup' : 'pauseGroup', { group })
    return `${confirm}d ${group}.`
  }
  return (
    <ActionDialog
      title={`${confirm} ${group}`}
      confirm={confirm}
      command={command(`group ${confirm.toLowerCase()}`, [group])}
      run={run}
    >
      <p>
        {resumes
          ? 'The members receive messages again.'
          : 'The members finish the messages that they have, and receive no more. The lag grows until you resume the group.'}
      </p>
    </ActionDialog>
  )
}

export function DeleteGroup({ group, topics }: GroupProps): VNode {
  const [typed, setTyped] = useState('')
  const deadLetters = sumOf(topics, (topic) => topic.deadLetters)
  const run = async (): Promise<string> => {
    await call('deleteGroup', { group })
    go(href(['groups']))
    return `Deleted ${visible(group)}.`
  }
  return (
    <ActionDialog
      title={`Delete ${group}`}
      confirm="Delete"
      isFinal
      command={command('group rm', [group])}
      isReady={typed === group}
      run={run}
    >
      {isKafkaGroup(topics) ? (
        <p>
          This deletes the group’s committed offsets in {counted(topics.length, 'topic')}. The
          topics keep their records.
        </p>
      ) : (
        <p>
          This deletes the group’s positions in {counted(topics.length, 'topic')}, its parked
          records, and{' '}
          {deadLetters === undefined ? 'its dead letters' : counted(deadLetters, 'dead letter')}.
          The topics keep their records. If the group is created again, a consumer with a store
          repeats its database work.
        </p>
      )}
      <TextField label="Type the name of the group to confirm" value={typed} onInput={setTyped} />
    </ActionDialog>
  )
}

function TopicField({
  topics,
  value,
  onInput,
}: Pick<GroupProps, 'topics'> & { value: string; onInput: (topic: string) => void }): VNode {
  return (
    <SelectField
      label="Topic"
      value={value}
      choices={topics.map(({ topic }) => [topic, topic])}
      onInput={onInput}
    />
  )
}

const targets = [
  ['age', 'Back by a duration'],
  ['time', 'A time'],
  ['earliest', 'The oldest record'],
  ['latest', 'The end of the topic'],
  ['offset', 'An offset'],
] as const

const timeFields = {
  age: { label: 'Duration', hint: 'Counted back from now, such as 10m or 2h.' },
  time: { label: 'Time', type: 'datetime-local', hint: 'In your time zone.' },
} as const

const storeChoices = [
  ['repeat', 'Handle them again'],
  ['skip', 'Skip them'],
] as const

const resetNotes = {
  native:
    'The group handles every record from the new position on, including dead letters and parked records.',
  kafka: 'A reset replaces the group’s committed offsets. Stop its consumers first.',
}

interface Target {
  readonly to: Arguments<'resetGroup'>['to']
  readonly flags: Readonly<Record<string, string | boolean>>
}

/** Returns the position that the form describes, or undefined if the form is incomplete. */
function targetOf(
  kind: string,
  text: string,
  partition: string,
  nowMs: number,
  byTimestamp: boolean,
): Target | undefined {
  if (kind === 'earliest' || kind === 'latest') return { to: kind, flags: { '--to': kind } }
  if (kind === 'offset') {
    if (!/^\d+$/.test(text) || !/^\d+$/.test(partition)) return undefined
    return {
      to: { offsets: [{ partition: Number(partition), offset: Number(text) }] },
      flags: { '--to': text, '--partition': partition },
    }
  }
  const timeMs =
    kind === 'age' ? nowMs - parseAmount(durationUnits, text) : new Date(text).getTime()
  if (Number.isNaN(timeMs)) return undefined
  return {
    to: { timeMs: Math.max(0, timeMs), ...(byTimestamp && { byTimestamp }) },
    flags: {
      '--to': kind === 'age' ? `-${text}` : new Date(timeMs).toISOString(),
      '--by-timestamp': byTimestamp,
    },
  }
}

export function ResetGroup({ group, topics }: GroupProps): VNode {
  const [topic, setTopic] = useState(topics[0]!.topic)
  const [kind, setKind] = useState('age')
  const [texts, setTexts] = useState<Readonly<Record<string, string>>>({
    age: '10m',
    partition: '0',
  })
  const [work, setWork] = useState('repeat')
  const [byTimestamp, setByTimestamp] = useState(false)
  const isTimed = kind === 'age' || kind === 'time'
  const keepMarks = work === 'skip'
  // The age counts from the opening of the dialog, so that the reset does what its preview has shown.
  const [nowMs] = useState(Date.now())
  const field = (name: string) => ({
    value: texts[name] ?? '',
    onInput: (text: string) => setTexts({ ...texts, [name]: text }),
  })
  const text = (texts[kind] ?? '').replaceAll(' ', '')
  const target = targetOf(kind, text, texts['partition']!, nowMs, byTimestamp)
  const reset = (dryRun: boolean, signal?: AbortSignal): Promise<GroupReset> =>
    call(
      'resetGroup',
      { group, topic, to: target!.to, dryRun, ...(keepMarks && { keepMarks }) },
      signal,
    )
  return (
    <ActionDialog
      title={`Reset ${group}`}
      confirm="Reset"
      isFinal
      command={command('group reset', [group, topic], {
        ...target?.flags,
        '--keep-marks': keepMarks,
      })}
      isReady={target !== undefined}
      preview={async (signal) => <ResetPreview reset={await reset(true, signal)} />}
      run={async () => `Reset ${visible(group)}. ${effectOf(await reset(false))}`}
    >
      <p>{resetNotes[isKafkaGroup(topics) ? 'kafka' : 'native']}</p>
      <div class="fields">
        <TopicField topics={topics} value={topic} onInput={setTopic} />
        <SelectField label="Move to" value={kind} choices={targets} onInput={setKind} />
        {isTimed && <TextField {...timeFields[kind]} {...field(kind)} />}
        {isTimed && <TimeKindField byTimestamp={byTimestamp} onInput={setByTimestamp} />}
        {kind === 'offset' && <TextField label="Partition" {...field('partition')} />}
        {kind === 'offset' && <TextField label="Offset" {...field('offset')} />}
        {!isKafkaGroup(topics) && (
          <SelectField
            label="Records that a store has marked as handled"
            value={work}
            choices={storeChoices}
            onInput={setWork}
          />
        )}
      </div>
    </ActionDialog>
  )
}

function ResetPreview({ reset }: { reset: GroupReset }): VNode {
  const { partitions, usesStore, keepsMarks } = reset
  const concernsStore = usesStore !== false && partitions.some(({ repeated }) => repeated !== 0)
  return (
    <>
      {effectOf(reset)} {setAsideNote(reset)}{' '}
      {concernsStore &&
        keepsMarks &&
        'A consumer with a store skips the records for which it still has marks, but sends the records from their message.send again.'}
      {concernsStore && !keepsMarks && (
        <strong>
          {usesStore ? 'This group uses a store, and' : 'If this group uses a store,'} this reset
          overrides exactly-once processing: the handler does its database work again for each of
          these records. Choose “Skip them” to prevent that.
        </strong>
      )}
    </>
  )
}

function setAsideNote({ kept, protocol }: GroupReset): string {
  if (protocol === 'kafka') return ''
  if (kept === undefined) return 'The reset discards the dead letters and parked records there.'
  if (kept.deadLetters + kept.parked === 0) return ''
  return `It keeps ${counted(kept.deadLetters, 'dead letter')} and ${counted(kept.parked, 'parked record')}.`
}

function effectOf({ partitions }: GroupReset): string {
  const amount = (name: 'repeated' | 'skipped'): string => {
    const sum = sumOf(partitions, (partition) => partition[name])
    return sum === undefined ? 'an unknown number of records' : counted(sum, 'record')
  }
  return `The group receives ${amount('repeated')} again and skips ${amount('skipped')}, in ${counted(partitions.length, 'partition')}.`
}

export function SelectRecords({
  route,
  group,
  topics,
}: GroupProps & { route: 'parkRecords' | 'forwardRecords' }): VNode {
  const [topic, setTopic] = useState(topics[0]!.topic)
  const [key, setKey] = useState('')
  const [attempts, setAttempts] = useState('')
  const [to, setTo] = useState('')
  const isForward = route === 'forwardRecords'
  const problem = /^([1-9]\d*)?$/.test(attempts) ? undefined : 'Enter a whole number above 0.'
  const selection = {
    group,
    topic,
    ...(key !== '' && { keys: [key] }),
    ...(attempts !== '' && !problem && { attempts: Number(attempts) }),
    ...(isForward && { to: to.trim() || 'TOPIC' }),
  }
  return (
    <SelectionAction
      route={route}
      selection={selection}
      isReady={!problem && (!isForward || to.trim() !== '')}
    >
      <div class="fields">
        <TopicField topics={topics} value={topic} onInput={setTopic} />
        {isForward && (
          <TextField
            label="Forward to the topic"
            hint="The topic must exist."
            value={to}
            onInput={setTo}
          />
        )}
        <TextField label="Only this key" placeholder="Any key" value={key} onInput={setKey} />
        <TextField
          label="Minimum of failed attempts"
          placeholder="Any number"
          value={attempts}
          onInput={setAttempts}
          problem={problem}
        />
      </div>
    </SelectionAction>
  )
}
