// Shows what doctor has found, and offers each remedy as a button.
import type { Diagnosis, Finding } from '@quorate/protocol'
import { verdictTitle } from '@quorate/protocol/browser'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { noFindingsText, shownFindings } from '../../text/findings.ts'
import { counted, sentence } from '../../text/format.ts'
import { visible } from '../../text/user-text.ts'
import { ActionButton, ActionDialog } from '../../ui/action.tsx'
import { CommandLine } from '../../ui/code.tsx'
import { Badge } from '../../ui/figures.tsx'
import { GroupLink, TopicLink } from '../../ui/links.tsx'
import { href } from '../../ui/location.ts'
import { Notice } from '../../ui/states.tsx'
import { More } from '../../ui/table.tsx'
import { type RemedyAction, stepsOf } from './remedy.ts'

const findingsAtOnce = 4

export function Findings({
  diagnoses,
  onlyProblems = false,
}: {
  diagnoses: readonly Diagnosis[]
  onlyProblems?: boolean
}): VNode {
  const [shown, setShown] = useState(findingsAtOnce)
  const found = shownFindings(diagnoses, onlyProblems)
  if (found.length === 0)
    return (
      <div class="pad">
        <Notice tone="good">{noFindingsText(diagnoses)}</Notice>
      </div>
    )
  return (
    <>
      <ul class="items">
        {found.slice(0, shown).map(({ diagnosis, finding }) => (
          <FindingItem
            key={`${diagnosis.group} ${diagnosis.topic} ${finding.code}`}
            diagnosis={diagnosis}
            finding={finding}
          />
        ))}
      </ul>
      {found.length > shown && (
        <More
          note={`Showing ${shown} of ${counted(found.length, 'finding')}`}
          onClick={() => setShown(shown + 20)}
        />
      )}
    </>
  )
}

function FindingItem({
  diagnosis: { group, topic },
  finding,
}: {
  diagnosis: Diagnosis
  finding: Finding
}): VNode {
  const { verdict, code, cause, advice, commands } = finding
  const steps = stepsOf(finding)
  const tab = /^(poison-message|handlers-fail|window-full|scheduled-only|hot-key)$/.test(verdict)
    ? 'in-flight'
    : 'members'
  const hasDetails =
    group !== undefined &&
    !/^(paused|no-member|disk-slow|replication-slow|retention-held)$/.test(verdict)
  return (
    <li>
      <div class="item-head">
        <Badge tone={verdict === 'scheduled-only' ? 'neutral' : 'warning'}>
          {verdictTitle(verdict)}
        </Badge>
        <span class="grow name">
          {group !== undefined && (
            <>
              <GroupLink group={group} /> <span class="muted">on</span>{' '}
            </>
          )}
          <TopicLink topic={topic} />
        </span>
        <small class="muted">
          {code} {verdict}
        </small>
        {hasDetails && (
          <a class="button small" href={href(['groups', group, tab])}>
            {tab === 'members' ? 'See the members' : 'See what is in flight'}
          </a>
        )}
        {steps && (
          <ActionButton class="small primary" opens={<Remedy finding={finding} steps={steps} />}>
            {steps.at(-1)!.label}
          </ActionButton>
        )}
      </div>
      <p>
        <Prose text={cause} />
      </p>
      <p class="muted">
        <Prose text={advice} />
      </p>
      {!steps && commands.length > 0 && <CommandLine text={commands.join('\n')} />}
    </li>
  )
}

/** Shows a sentence of doctor, in which commands stand between backticks. */
function Prose({ text }: { text: string }): VNode {
  return (
    <>
      {sentence(visible(text))
        .split('`')
        .map((part, at) =>
          at % 2 === 0 ? (
            part
          ) : part.startsWith('quorate ') ? (
            <code key={at}>{part}</code>
          ) : (
            `\`${part}\``
          ),
        )}
    </>
  )
}

function Remedy({ finding, steps }: { finding: Finding; steps: readonly RemedyAction[] }): VNode {
  const { label } = steps.at(-1)!
  const inTurn = async (work: (step: RemedyAction) => Promise<string>): Promise<string> => {
    const sentences: string[] = []
    for (const step of steps) sentences.push(await work(step))
    return sentences.join(' ')
  }
  return (
    <ActionDialog
      title={label}
      confirm={label}
      command={finding.commands.join('\n')}
      isFinal={steps.some(({ isFinal }) => isFinal)}
      preview={(signal) => inTurn((step) => step.preview(signal))}
      run={() => inTurn((step) => step.run())}
    >
      <p>
        <Prose text={finding.advice} />
      </p>
    </ActionDialog>
  )
}
