// The assertions of the doors and of access control fail when the node's own code breaks a precondition.

import { expect, test, vi } from 'vitest'
import { Audit } from '../../src/access/audit.ts'
import { Guard } from '../../src/access/guard.ts'
import { Logins } from '../../src/access/logins.ts'
import { CurrentAccess } from '../../src/access/table.ts'
import { Router } from '../../src/doors/http/router.ts'
import { Allowance } from '../../src/scheduling/allowance.ts'
import { lockedTable } from './http-api-door.ts'
import { MemoryDoor } from './memory-door.ts'

test('a user cannot release what another has taken', () => {
  const allowance = new Allowance(10)
  allowance.take(undefined, 1)
  expect(() => allowance.release({ user: 'ada' }, 1)).toThrow('assertion failed')
})

test('a route cannot replace another', () => {
  const router = new Router<number>().add('GET', '/a', 1)
  expect(() => router.add('GET', '/a', 2)).toThrow('assertion failed')
})

test('a locked door serves no anonymous client, even if the login check lets one pass', () => {
  const door = new MemoryDoor({
    access: (host, log) => {
      const guard = new Guard(new CurrentAccess(lockedTable(1), false), new Audit(log, host))
      const logins = new Logins({ guard, host, nonce: () => 'key' })
      vi.spyOn(logins, 'authenticate').mockImplementation((_credentials, _origin, done) => {
        done('anonymous')
        return () => {}
      })
      return { guard, logins }
    },
  })
  expect(() => door.client()).toThrow('a client of a locked node has logged in')
})
