// Lists the failed attempts of a message, each with the host or the worker that made it.
import type { FailedAttempt } from '@quorate/protocol'
import type { VNode } from 'preact'
import { headline } from '../text/user-text.ts'
import { Preformatted } from './code.tsx'
import { Time, UserText } from './figures.tsx'

export function Attempts({ failures }: { failures: readonly FailedAttempt[] }): VNode {
  return (
    <>
      {failures.map(({ attempt, timestampMs, member, process, error }) => (
        <details key={`${attempt} ${timestampMs}`}>
          <summary>
            Attempt {attempt} by{' '}
            <b>
              <UserText text={process ?? member} />
            </b>{' '}
            <span class="muted">
              {process !== undefined && <UserText text={`(member ${member})`} />} at{' '}
              <Time ms={timestampMs} />
            </span>
            :{' '}
            <span class="mono">
              <UserText text={headline(error)} length={160} />
            </span>
          </summary>
          <Preformatted text={error} />
        </details>
      ))}
    </>
  )
}
