// Lists the sections of the console, and chooses the view for an address.
import type { VNode } from 'preact'
import type { Session } from '../api/session.ts'
import { ClusterPage } from '../pages/cluster/cluster.tsx'
import { ConnectionsPage } from '../pages/cluster/connections.tsx'
import { PlaygroundPage } from '../pages/cluster/playground.tsx'
import { GroupPage } from '../pages/groups/group.tsx'
import { DeadLettersPage, GroupsPage } from '../pages/groups/list.tsx'
import { OverviewPage } from '../pages/overview/overview.tsx'
import { RecordPage } from '../pages/records/record.tsx'
import { DelayedPage } from '../pages/topics/delayed.tsx'
import { TopicsPage } from '../pages/topics/list.tsx'
import { SchedulesPage } from '../pages/topics/schedules.tsx'
import { TopicPage } from '../pages/topics/topic.tsx'
import { TransactionsPage } from '../pages/transactions.tsx'
import { UserPage, UsersPage } from '../pages/users.tsx'
import type { IconName } from '../ui/icon.tsx'
import { Page } from '../ui/layout.tsx'
import { Empty } from '../ui/states.tsx'

interface Section {
  /** The first segment of the section's addresses. */
  readonly name: string
  readonly label: string
  readonly icon: IconName
  readonly isShown?: (session: Session) => boolean
  /** Returns the view for the remaining segments. */
  readonly view: (rest: readonly string[], session: Session) => VNode
}

export const sections: readonly Section[] = [
  {
    name: '',
    label: 'Overview',
    icon: 'overview',
    view: (_, session) => <OverviewPage session={session} />,
  },
  {
    name: 'playground',
    label: 'Playground',
    icon: 'playground',
    isShown: ({ playground }) => playground === true,
    view: (_, { playground }) => (playground ? <PlaygroundPage /> : <NotFound />),
  },
  {
    name: 'cluster',
    label: 'Cluster',
    icon: 'cluster',
    isShown: ({ seesCluster }) => seesCluster,
    view: () => <ClusterPage />,
  },
  {
    name: 'topics',
    label: 'Topics',
    icon: 'topics',
    view: ([topic, tab = '', partition, offset]) => {
      if (topic === undefined) return <TopicsPage />
      if (partition === undefined || offset === undefined)
        return <TopicPage key={topic} topic={topic} tab={tab} />
      const id = `${topic}/${partition}/${offset}`
      return <RecordPage key={id} id={id} />
    },
  },
  {
    name: 'groups',
    label: 'Groups',
    icon: 'groups',
    view: ([group, tab = '']) =>
      group === undefined ? <GroupsPage /> : <GroupPage key={group} group={group} tab={tab} />,
  },
  { name: 'dead-letters', label: 'Dead letters', icon: 'inbox', view: () => <DeadLettersPage /> },
  { name: 'delayed', label: 'Delayed records', icon: 'clock', view: () => <DelayedPage /> },
  { name: 'schedules', label: 'Schedules', icon: 'calendar', view: () => <SchedulesPage /> },
  {
    name: 'transactions',
    label: 'Transactions',
    icon: 'transactions',
    view: () => <TransactionsPage />,
  },
  {
    name: 'connections',
    label: 'Connections',
    icon: 'connections',
    isShown: ({ seesCluster }) => seesCluster,
    view: () => <ConnectionsPage />,
  },
  {
    name: 'users',
    label: 'Users',
    icon: 'users',
    isShown: ({ locked, role }) => !locked || role === 'admin',
    view: ([user]) => (user === undefined ? <UsersPage /> : <UserPage key={user} name={user} />),
  },
]

export function View({
  path: [first = '', ...rest],
  session,
}: {
  path: readonly string[]
  session: Session
}): VNode {
  return sections.find(({ name }) => name === first)?.view(rest, session) ?? <NotFound />
}

function NotFound(): VNode {
  return (
    <Page title="Page not found">
      <Empty icon="search" title="The console has no page at this address">
        <a href="#/">Go to the overview</a>
      </Empty>
    </Page>
  )
}
