// A read that waits for the consume rate is woken, although a real clock moves between any two steps of the door.
import { expect, test, vi } from 'vitest'
import { Quotas } from '../../src/access/quotas.ts'
import { ConnectedCaller } from '../../src/api/caller.ts'
import type { ApiCall } from '../../src/api/request.ts'
import { PacedReads } from '../../src/doors/nats/paced-reads.ts'
import { GuardedDoor, job } from './guarded-door.ts'

// Guarantee 99.
test.each([0, 1, 2, 3, 4])('reads go on if the debt ends at look %i at the clock', (looks) => {
  const door = new GuardedDoor()
  door.change([{ ...job, quota: { consumeRate: 1024 } }])
  const { context } = door.memory.door
  const host = door.memory.simulation.host('quotas')
  let looksLeft = Number.POSITIVE_INFINITY
  const quotas = new Quotas(context.guard.current, {
    monotonicMs: () => host.monotonicMs() + (looksLeft-- <= 0 ? 1000 : 0),
    setTimer: (run, delayMs) => host.setTimer(run, delayMs),
    clearTimer: (timer) => host.clearTimer(timer),
  })
  const caller = new ConnectedCaller('nats', 1, 'client')
  caller.login = { user: job.name, credential: 0 }
  const reads = new PacedReads({ ...context, quotas }, caller, () => {})
  reads.isPatient = true
  const fetch = { verb: 'fetch', body: { waitMs: 0, maxBytes: 1 } } as ApiCall<'fetch'>
  const dispatch = vi.fn()
  const read = (): void => reads.serve(fetch, dispatch)

  quotas.charge(caller, 'consume', 1100)
  looksLeft = looks
  read()
  door.memory.pass(1000)
  expect(dispatch).toHaveBeenCalledOnce()
  reads.replied('fetch', 5000)
  read()
  door.memory.pass(10_000)
  expect([dispatch.mock.calls.length, reads.isWaiting]).toEqual([2, false])
})
