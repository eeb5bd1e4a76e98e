// Copies the access table from a peer, in pages that fit into a frame. Only a node that asks receives the table, so a
// version that cannot read it never does.

import { s } from '@quorate/protocol/private'
import {
  fromStored,
  type StoredTable,
  storedTableSchema,
  toStored,
} from '../access/stored-table.ts'
import type { AccessTable, User } from '../access/table.ts'
import type { PeerMethod, Peers } from '../api/peers.ts'
import type { Needs } from '../handlers/common/context.ts'
import { firstWithin } from '../handlers/common/page.ts'
import { limits } from '../limits/limits.ts'

interface PageRequest {
  /** The number of users that the caller has received. */
  readonly from: number
  /** If true, the table must include every change that was committed before the call. That needs a quorum. */
  readonly linearizable: boolean
}

/** A part of the table with `total` users, or null if the node has no table to give. */
type Page = { readonly table: StoredTable; readonly total: number } | null

export const accessTableMethod: PeerMethod<
  PageRequest,
  Page,
  Needs<'host' | 'guard' | 'metadata' | 'metadataLog'>
> = {
  name: 'access-table',
  request: s.inline({ from: s.count, linearizable: s.flag }),
  reply: s.orNull(s.inline({ table: storedTableSchema, total: s.integer })),
  serve: ({ host, guard, metadata, metadataLog }, { from, linearizable }, done) => {
    if (!linearizable) done({ value: pageOf(guard.current.table, from) })
    else {
      metadataLog.synchronize(host.monotonicMs() + limits.peerQuestionTimeoutMs, (outcome) =>
        done(
          'error' in outcome ? outcome : { value: pageOf(metadata().state.access.table(), from) },
        ),
      )
    }
  },
}

function pageOf(table: AccessTable | undefined, from: number): Page {
  if (table === undefined) return null
  const { users, ...head } = toStored(table)
  return { table: { ...head, users: firstWithin(users.slice(from)) }, total: users.length }
}

/** Fetches a peer's table. `done` receives undefined if that fails, or if the table changes between two pages. */
export function fetchTable(
  peers: Peers,
  node: string,
  linearizable: boolean,
  done: (table: AccessTable | undefined) => void,
): void {
  const ask = (earlier: readonly User[], index: number | undefined): void =>
    peers.call(node, accessTableMethod, { from: earlier.length, linearizable }, (outcome) => {
      const page = 'value' in outcome ? outcome.value : null
      if (page === null || page.table.index !== (index ?? page.table.index)) {
        done(undefined)
        return
      }
      const users = [...earlier, ...page.table.users]
      if (users.length < page.total) ask(users, page.table.index)
      else done(fromStored({ ...page.table, users }))
    })
  ask([], undefined)
}
