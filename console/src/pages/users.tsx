// Shows the users with their roles, grants and quotas, and explains why a user has or lacks a right.
import { backupGrant, grantRights } from '@quorate/protocol/browser'
import type { Explanation, Grant, UserDescription } from '@quorate/protocol/private'
import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { allPages, call } from '../api/client.ts'
import { useLoad } from '../api/load.ts'
import { session } from '../api/session.ts'
import { command } from '../text/shell.ts'
import { visible } from '../text/user-text.ts'
import { ActionButton, ActionDialog } from '../ui/action.tsx'
import { CommandLine } from '../ui/code.tsx'
import { FilterField, SelectField, TextField, useFilter, useQuery } from '../ui/fields.tsx'
import { Badge, None, UserText } from '../ui/figures.tsx'
import { Card, Page } from '../ui/layout.tsx'
import { href, setQuery } from '../ui/location.ts'
import { Await, Empty, errorText, Notice } from '../ui/states.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { TopUsers } from './cluster/top-users.tsx'
import { UserQuota } from './user-quota.tsx'

const grantText = ({ right, on }: Grant): string => visible(`${right} ${on}`)

const columns: readonly Column<UserDescription>[] = [
  {
    title: 'User',
    cell: ({ name }) => (
      <a class="name" href={href(['users', name])}>
        {name}
      </a>
    ),
  },
  {
    title: 'Role',
    sortBy: ({ role }) => role ?? '~',
    cell: ({ role }) => role ?? <None />,
  },
  { title: 'Credentials', cell: ({ credentials }) => credentials.join(', ') || <None /> },
  {
    title: 'Grants',
    kind: 'wide',
    cell: ({ grants }) =>
      grants.length === 0 ? (
        <None />
      ) : (
        <span class="mono">{grants.slice(0, 20).map(grantText).join(', ')}</span>
      ),
  },
]

export function UsersPage(): VNode {
  const loaded = useLoad('users', (signal) => allPages('listUsers', 'users', {}, signal), 10_000)
  const matches = useFilter()
  const isLocked = session.value?.locked
  return (
    <Page
      title="Users"
      badge={
        isLocked ? (
          <Badge tone="good" icon="lock">
            The cluster is locked
          </Badge>
        ) : (
          <Badge tone="warning">The cluster is open</Badge>
        )
      }
      description={
        !isLocked &&
        'Anybody who can reach a node may do everything. Rights are enforced only after you lock the cluster.'
      }
      actions={<FilterField label="Filter users" />}
    >
      <TopUsers />
      <Card>
        <Await loaded={loaded}>
          {(users) =>
            users.length === 0 ? (
              <Empty icon="users" title="There are no users yet">
                <p>Add an administrator, and then lock the cluster.</p>
                <div class="steps">
                  <CommandLine
                    text={
                      'quorate user add ada --role admin --out ada.json\nquorate cluster lock --credentials ada.json'
                    }
                  />
                </div>
              </Empty>
            ) : (
              <Table
                label="Users"
                rows={users.filter(({ name }) => matches(name))}
                keyOf={({ name }) => name}
                columns={columns}
              />
            )
          }
        </Await>
      </Card>
    </Page>
  )
}

export function UserPage({ name }: { name: string }): VNode {
  const loaded = useLoad(name, (signal) => call('listUsers', { name }, signal), 10_000)
  const user = loaded.data?.users[0]
  return (
    <Page
      title={name}
      parents={[{ label: 'Users', href: href(['users']) }]}
      description={
        user &&
        `The user has ${user.role ? `the role ${user.role}` : 'no role'}, and logs in with: ${visible(loginsOf(user).join(', ') || 'nothing yet')}.`
      }
    >
      <Await loaded={loaded}>
        {({ users, defaultQuota }) => (
          <>
            <TopUsers only={name} />
            <Grants user={users[0]!} />
            <UserQuota user={users[0]!} defaults={defaultQuota} />
            <Explain user={users[0]!} />
          </>
        )}
      </Await>
    </Page>
  )
}

function loginsOf({ credentials, certificates = [], claims = [] }: UserDescription): string[] {
  return [
    ...credentials.filter((kind) => kind !== 'certificate' && kind !== 'oidc'),
    ...certificates.map((id) => `a certificate for ${id}`),
    ...claims.map((claim) => `an issuer's token with ${claim}`),
  ]
}

function Grants({ user: { name, grants } }: { user: UserDescription }): VNode {
  return (
    <Card
      title="Grants"
      actions={
        <ActionButton class="small" icon="plus" opens={<AddGrant name={name} />}>
          Grant a right
        </ActionButton>
      }
    >
      {grants.length === 0 ? (
        <Empty icon="lock" title="The user has no grants" />
      ) : (
        <Table
          label="Grants"
          rows={grants}
          keyOf={grantText}
          columns={[
            { title: 'Right', cell: ({ right }) => right },
            {
              title: 'On',
              kind: 'wide',
              cell: ({ on }) => (
                <span class="mono">
                  <UserText text={on} />
                </span>
              ),
            },
            {
              title: 'Actions',
              kind: 'controls',
              cell: (grant) => (
                <ActionButton
                  class="small"
                  opens={<ChangeGrant name={name} change="revoke" grant={grant} />}
                >
                  Revoke
                </ActionButton>
              ),
            },
          ]}
        />
      )}
    </Card>
  )
}

function ChangeGrant({
  name,
  change,
  grant,
  children,
}: {
  name: string
  change: 'grant' | 'revoke'
  grant: Grant
  children?: VNode
}): VNode {
  const confirm = change === 'grant' ? 'Grant' : 'Revoke'
  const run = async (): Promise<string> => {
    const { unconfirmed } = await call('setUser', { name, [change]: [grant] })
    const pending =
      unconfirmed.length === 0
        ? ''
        : ` The change is not confirmed yet by ${unconfirmed.join(' and ')}.`
    return `${name} ${change === 'grant' ? 'now has' : 'no longer has'} the grant ${grantText(grant)}.${pending}`
  }
  return (
    <ActionDialog
      title={`${confirm} a right`}
      confirm={confirm}
      command={command(`user ${change}`, [name], {
        [`--${grant.right}`]: grant.right === 'backup' || grant.on || 'NAME',
      })}
      isReady={grant.on !== ''}
      run={run}
    >
      {children}
      {grant.on !== '' && (
        <p>
          {name} {change === 'grant' ? 'gains' : 'loses'} the grant <code>{grantText(grant)}</code>{' '}
          at once, also on open connections.
        </p>
      )}
    </ActionDialog>
  )
}

function AddGrant({ name }: { name: string }): VNode {
  const [chosen, setGrant] = useState<Grant>({ right: 'produce', on: '' })
  const grant = chosen.right === 'backup' ? backupGrant : chosen
  return (
    <ChangeGrant name={name} change="grant" grant={grant}>
      <div class="fields">
        <SelectField
          label="Right"
          value={grant.right}
          choices={grantRights.map((right) => [right, right])}
          onInput={(right) => setGrant({ ...chosen, right: right as Grant['right'] })}
        />
        {grant.right !== 'backup' && (
          <TextField
            label="On"
            hint={
              grant.right === 'acl'
                ? 'A Kafka ACL, such as DESCRIBE topic orders.'
                : 'A topic, group or subject, or a pattern.'
            }
            value={grant.on}
            onInput={(on) => setGrant({ ...grant, on: on.trim() })}
          />
        )}
      </div>
    </ChangeGrant>
  )
}

/** Each question has its right in the API, its wording, and the words that `quorate acl explain` takes for it. */
const questions = [
  ['produce', 'send to the topic', ['produce']],
  ['consume', 'read the topic', ['consume']],
  ['describe', 'see the topic', ['describe']],
  ['manage', 'manage the topic', ['manage']],
  ['group', 'consume as the group', ['consume', 'group']],
  ['describe-group', 'see the group', ['describe', 'group']],
  ['manage-group', 'manage the group', ['manage', 'group']],
  ['transactional-id', 'use the Kafka transactional id', ['transactional-id']],
  ['publish', 'publish on the subject', ['publish']],
  ['subscribe', 'subscribe to the subject', ['subscribe']],
  ['backup', 'take backups', ['backup']],
] as const

function Explain({ user: { name } }: { user: UserDescription }): VNode {
  const asked = useQuery('right')
  const [right, , words] = questions.find(([each]) => each === asked) ?? questions[0]
  const typed = useQuery('on').trim()
  const isNamed = right !== 'backup'
  const on = isNamed ? typed : backupGrant.on
  const loaded = useLoad(
    `${name} ${right} ${on}`,
    async (signal) => on !== '' && call('explainRight', { user: name, right, on }, signal),
    10_000,
  )
  return (
    <Card title="Why may this user do that?">
      <div class="pad stack">
        <div class="fields">
          <SelectField
            label={`May ${name}`}
            value={right}
            choices={questions.map(([value, label]) => [value, label])}
            onInput={(next) => setQuery({ right: next })}
          />
          {isNamed && (
            <TextField
              label="Name"
              placeholder="orders"
              value={on}
              onInput={(next) => setQuery({ on: next })}
            />
          )}
        </div>
        <div role="status">
          {loaded.data ? (
            <Answer explanation={loaded.data} />
          ) : (
            loaded.error && <Notice tone="warning">{errorText(loaded.error)}</Notice>
          )}
        </div>
        {on !== '' && (
          <CommandLine text={command('acl explain', [name, ...words, ...(isNamed ? [on] : [])])} />
        )}
      </div>
    </Card>
  )
}

function Answer({
  explanation: { allowed, enforced, grants, role },
}: {
  explanation: Explanation
}): VNode {
  const reasons = [
    ...(role ? [`the role ${role}`] : []),
    ...grants.map((grant) => `the grant “${grantText(grant)}”`),
  ].join(' and ')
  if (allowed) return <Notice tone="good">Yes{reasons && `, because of ${reasons}`}.</Notice>
  return (
    <Notice tone="warning">
      No{reasons && `. The user lacks ${reasons}`}.
      {!enforced && ' The cluster is open, so the request would be served anyway.'}
    </Notice>
  )
}
