// Says which operations count towards a user's rates. The NATS door and the HTTP door share this table, and the Kafka door
// counts its own requests. Backups are not listed, and neither is `checks`, which returns a producer's own undecided records.

import type { Verb } from '@quorate/protocol'

export interface Metering {
  /** With `produce`, the bytes of the request count. With `consume`, the bytes of the reply count. */
  readonly direction: 'produce' | 'consume'
  /** False if the request is served at once even while its user is over the rate. Its bytes still count. */
  readonly mayWait: boolean
}

const sends: Metering = { direction: 'produce', mayWait: true }
const reads: Metering = { direction: 'consume', mayWait: true }

/** `+GET` is refused once its user needs this long to pay for earlier reads. It could otherwise be repeated without limit. */
export const leasedValueDebtMsMax = 30_000

export const meteredOperations: { readonly [Each in Verb]?: Metering } = {
  produce: sends,
  send: sends,
  write: sends,
  transact: sends,
  fetch: reads,
  take: reads,
  next: reads,
  receive: reads,
  read: reads,
  delayed: reads,
  'dlq-list': reads,
  'park-list': reads,
  // `+GET` returns a leased message, whose lease could expire while the request waits.
  ack: { direction: 'consume', mayWait: false },
  'http-settle': { direction: 'consume', mayWait: false },
}
