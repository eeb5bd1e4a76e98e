// The names that the demo load uses, and its state before it has run. They are apart from load.ts, which loads the
// client library and the laboratory.
import type { DemoLoadState } from '@quorate/protocol/private'

export const demoTopic = 'demo-orders'
export const demoGroup = 'demo-billing'

export const unusedLoad: DemoLoadState = {
  running: false,
  topic: demoTopic,
  group: demoGroup,
  sent: 0,
  acknowledged: 0,
  unconfirmed: 0,
  handled: 0,
  deadLettered: 0,
  checked: 0,
  redelivered: 0,
  problems: [],
}
