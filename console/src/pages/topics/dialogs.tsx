// The dialogs that create, alter, grow and delete a topic.
import type { TopicSummary } from '@quorate/protocol'
import {
  deletesData,
  type TopicOption,
  topicOptionList,
  topicOptionText,
} from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { allPages, call } from '../../api/client.ts'
import { counted, formatBytes, sentence } from '../../text/format.ts'
import { command } from '../../text/shell.ts'
import { optionLabel, optionValue } from '../../text/topic-options.ts'
import { ActionDialog } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { go, href } from '../../ui/location.ts'
import { Notice } from '../../ui/states.tsx'

/** What the user has typed, by the name of the option. */
type Typed = Readonly<Record<string, string>>

interface Change {
  readonly option: TopicOption
  readonly text: string
  readonly value: string | number | undefined
}

const currentValue = (option: TopicOption, topic?: TopicSummary): string | number =>
  topic?.[option.name] ?? option.default

/** Returns the options that differ from those of the topic, or from the defaults. */
function changesOf(typed: Typed, topic?: TopicSummary): Change[] {
  return topicOptionList.flatMap((option) => {
    const text = typed[option.name]?.replaceAll(' ', '') ?? ''
    const value = optionValue(option, text)
    return text === '' || value === currentValue(option, topic) ? [] : [{ option, text, value }]
  })
}

const flagsOf = (changes: readonly Change[]): Typed =>
  Object.fromEntries(changes.map(({ option, text }) => [option.flag, text]))
const fieldsOf = (changes: readonly Change[]): object =>
  Object.fromEntries(changes.map(({ option, value }) => [option.name, value]))
const areValid = (changes: readonly Change[]): boolean =>
  changes.every(({ value }) => value !== undefined)

const examples = {
  duration: 'a duration such as 12h or 7d',
  size: 'a size such as 64MiB or 10GiB',
  count: 'a whole number',
}

function OptionFields({
  typed,
  topic,
  onInput,
}: {
  typed: Typed
  topic?: TopicSummary
  onInput: (typed: Typed) => void
}): VNode {
  const changes = changesOf(typed, topic)
  return (
    <div class="fields">
      {topicOptionList.map((option) => {
        const common = {
          label: optionLabel(option),
          hint: sentence(option.description.replace('--max-backlog', 'the maximum backlog')),
          value: typed[option.name] ?? topicOptionText(option, currentValue(option, topic)),
          onInput: (text: string) => onInput({ ...typed, [option.name]: text }),
        }
        if (option.kind === 'choice')
          return (
            <SelectField
              key={option.name}
              {...common}
              choices={option.choices.map((choice) => [choice, choice])}
            />
          )
        const isWrong = changes.some(
          (change) => change.option === option && change.value === undefined,
        )
        const problem = isWrong
          ? `Enter ${examples[option.kind]}${option.kind === 'count' ? '' : `, from ${topicOptionText(option, option.min)} to ${topicOptionText(option, option.max)}`}${option.allowsUnlimited ? ', or unlimited' : ''}.`
          : undefined
        return <TextField key={option.name} {...common} problem={problem} />
      })}
    </div>
  )
}

const countProblem = (text: string): string | undefined =>
  /^\d*$/.test(text) ? undefined : 'Enter a whole number.'
const countOf = (text: string): number | undefined => (text === '' ? undefined : Number(text))

export function CreateTopic(): VNode {
  const [name, setName] = useState('')
  const [partitions, setPartitions] = useState('')
  const [replicas, setReplicas] = useState('')
  const [typed, setTyped] = useState<Typed>({})
  const topic = name.trim()
  const changes = changesOf(typed)
  const nameProblem = /^([\w-]+(\.[\w-]+)*)?$/.test(topic)
    ? undefined
    : 'Use letters, digits, dashes and underscores, with single dots between them.'
  const run = async (): Promise<string> => {
    const created = await call('createTopic', {
      topic,
      partitions: countOf(partitions),
      replicas: countOf(replicas),
      ...fieldsOf(changes),
    })
    go(href(['topics', topic]))
    return `Created ${topic} with ${counted(created.partitions, 'partition')}.`
  }
  return (
    <ActionDialog
      title="Create a topic"
      confirm="Create"
      command={command('topic create', [topic || 'NAME'], {
        '--partitions': partitions || undefined,
        '--replicas': replicas || undefined,
        ...flagsOf(changes),
      })}
      isReady={
        topic !== '' && !nameProblem && !countProblem(partitions + replicas) && areValid(changes)
      }
      run={run}
    >
      <TextField label="Name" value={name} onInput={setName} problem={nameProblem} />
      <div class="fields">
        <TextField
          label="Partitions"
          placeholder="The node’s default"
          hint="You can add more later, but not remove any."
          value={partitions}
          onInput={setPartitions}
          problem={countProblem(partitions)}
        />
        <TextField
          label="Replicas"
          placeholder="The node’s default"
          hint="Three replicas survive the loss of one node."
          value={replicas}
          onInput={setReplicas}
          problem={countProblem(replicas)}
        />
      </div>
      <details>
        <summary>Retention and other options</summary>
        <OptionFields typed={typed} onInput={setTyped} />
      </details>
    </ActionDialog>
  )
}

export function AlterTopic({ topic }: { topic: TopicSummary }): VNode {
  const [typed, setTyped] = useState<Typed>({})
  const changes = changesOf(typed, topic)
  const isReady = changes.length > 0 && areValid(changes)
  const isFinal =
    isReady &&
    changes.some(({ option, value }) => deletesData(option, currentValue(option, topic), value!))
  const beginsCompaction =
    typed['cleanupPolicy']?.includes('compact') && !topic.cleanupPolicy?.includes('compact')
  const run = async (): Promise<string> => {
    await call('alterTopic', { topic: topic.topic, ...fieldsOf(changes) })
    return `Changed ${topic.topic}.`
  }
  return (
    <ActionDialog
      title={`Change ${topic.topic}`}
      confirm="Save"
      command={command('topic alter', [topic.topic], flagsOf(changes))}
      isReady={isReady}
      isFinal={isFinal}
      run={run}
    >
      <OptionFields typed={typed} topic={topic} onInput={setTyped} />
      {isReady && (
        <Notice tone="neutral">
          {changes.map(
            ({ option, text }) =>
              `${optionLabel(option)} changes from ${topicOptionText(option, currentValue(option, topic))} to ${text}. `,
          )}
          {isFinal && 'Data beyond the new limit is deleted.'}
          {beginsCompaction &&
            ' Compaction deletes every record that has a newer one with the same key.'}
        </Notice>
      )}
    </ActionDialog>
  )
}

export function AddPartitions({ topic }: { topic: TopicSummary }): VNode {
  const [typed, setTyped] = useState('')
  const [inUse, setInUse] = useState('refuse')
  const partitions = Number(typed)
  const force = inUse === 'force'
  const isReady = /^\d+$/.test(typed) && partitions > topic.partitions
  const option = topicOptionList.find(({ name }) => name === 'idempotencyWindowMs')!
  const window = topicOptionText(option, currentValue(option, topic))
  const run = async (): Promise<string> => {
    await call('alterTopic', { topic: topic.topic, partitions, force })
    return `${topic.topic} now has ${counted(partitions, 'partition')}.`
  }
  return (
    <ActionDialog
      title={`Add partitions to ${topic.topic}`}
      confirm="Add partitions"
      command={command('topic alter', [topic.topic], {
        '--partitions': typed || 'COUNT',
        '--force': force,
      })}
      isReady={isReady}
      isFinal
      run={run}
    >
      <TextField
        label="New number of partitions"
        hint={`The topic has ${counted(topic.partitions, 'partition')}.`}
        value={typed}
        onInput={setTyped}
        problem={
          typed === '' || isReady ? undefined : `Enter a whole number above ${topic.partitions}.`
        }
      />
      <SelectField
        label="If idempotency keys or older clients are affected"
        hint={`Idempotency keys are remembered for ${window}, so a send from that period can be stored twice if it is repeated. Clients of an earlier release can no longer use the topic.`}
        choices={[
          ['refuse', 'Do not add partitions'],
          ['force', 'Add them anyway'],
        ]}
        value={inUse}
        onInput={setInUse}
      />
      <Notice tone="neutral">
        Keys move to other partitions, so a key’s new records can overtake its old ones. To keep the
        order, first stop the producers and wait until the lag of every group is 0.
        {topic.cleanupPolicy?.includes('compact') &&
          ' This topic is compacted, and a moved key keeps its last value in its old partition. Readers that load the state can then get old values and deleted keys.'}
      </Notice>
    </ActionDialog>
  )
}

export function DeleteTopic({ topic }: { topic: string }): VNode {
  const [typed, setTyped] = useState('')
  const preview = async (signal: AbortSignal): Promise<string> => {
    const all = await allPages('listUsage', 'topics', {}, signal)
    const { records, sizeBytes } = all.find((usage) => usage.topic === topic) ?? {}
    const amount =
      records === undefined || sizeBytes === undefined
        ? 'all its records'
        : `${counted(records, 'record')} (${formatBytes(sizeBytes)})`
    return `This deletes the topic with ${amount}, its delayed records, and the positions of its groups.`
  }
  const run = async (): Promise<string> => {
    await call('deleteTopic', { topic })
    go(href(['topics']))
    return `Deleted ${topic}.`
  }
  return (
    <ActionDialog
      title={`Delete ${topic}`}
      confirm="Delete"
      isFinal
      command={command('topic rm', [topic])}
      isReady={typed === topic}
      preview={preview}
      run={run}
    >
      <TextField label="Type the name of the topic to confirm" value={typed} onInput={setTyped} />
    </ActionDialog>
  )
}
