// Shows the quota of a user, and changes it.
import {
  parseQuotaLimit,
  quotaLimitText,
  quotaNames,
  quotaOptions,
} from '@quorate/protocol/browser'
import type { Quota, QuotaName, UserDescription } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { call } from '../api/client.ts'
import { command } from '../text/shell.ts'
import { ActionButton, ActionDialog } from '../ui/action.tsx'
import { TextField } from '../ui/fields.tsx'
import { Card } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'

export function UserQuota({
  user,
  defaults,
}: {
  user: UserDescription
  defaults: Quota | undefined
}): VNode {
  const { quota } = user
  return (
    <Card
      title="Quota on each node"
      actions={
        <ActionButton class="small" opens={<ChangeQuota user={user} />}>
          Change the quota
        </ActionButton>
      }
    >
      <Table
        label="Quota"
        rows={quotaNames}
        keyOf={(each) => each}
        columns={[
          { title: 'Limit', cell: (each) => quotaOptions[each].label },
          {
            title: 'Value',
            cell: (each) => quotaLimitText(each, quota?.[each] ?? defaults?.[each]),
          },
          {
            title: 'Set for',
            kind: 'wide',
            cell: (each) => (quota?.[each] === undefined ? 'all users' : 'this user'),
          },
        ]}
      />
    </Card>
  )
}

function ChangeQuota({ user: { name, quota } }: { user: UserDescription }): VNode {
  const current = (each: QuotaName): string =>
    quota?.[each] === undefined ? 'default' : quotaLimitText(each, quota[each])
  const [typed, setTyped] = useState<Partial<Record<QuotaName, string>>>({})
  const changes = quotaNames.flatMap((each) => {
    const text = typed[each]?.trim()
    return text === undefined || text === current(each)
      ? []
      : { each, text, limit: parseQuotaLimit(each, text) }
  })
  const run = async (): Promise<string> => {
    const change = Object.fromEntries(changes.map(({ each, limit }) => [each, limit]))
    const { unconfirmed } = await call('setUser', { name, quota: change })
    const pending =
      unconfirmed.length === 0 ? '' : ` It is not confirmed yet by ${unconfirmed.join(' and ')}.`
    return `${name} has a new quota.${pending}`
  }
  const flags = Object.fromEntries(changes.map(({ each, text }) => [quotaOptions[each].flag, text]))
  return (
    <ActionDialog
      title="Change the quota"
      confirm="Change"
      command={command('user quota', [name], flags)}
      isReady={changes.length > 0 && changes.every(({ limit }) => limit !== undefined)}
      run={run}
    >
      <div class="fields">
        {quotaNames.map((each) => (
          <TextField
            key={each}
            label={quotaOptions[each].label}
            hint={`Give ${quotaOptions[each].expected}.`}
            value={typed[each] ?? current(each)}
            onInput={(text) => setTyped({ ...typed, [each]: text })}
          />
        ))}
      </div>
      <p>
        The word <code>unlimited</code> lifts a limit, and <code>default</code> makes it follow the
        default quota.
      </p>
    </ActionDialog>
  )
}
