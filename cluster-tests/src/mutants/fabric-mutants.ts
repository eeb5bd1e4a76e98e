// Bugs in the streams over a fabric. Plans of the kind `sim-fabric` must find them.
import { inFile, type Mutant } from './mutant.ts'

const inStream = inFile('protocol/src/fabric/stream.ts')

const bugs: readonly Omit<Mutant, 'kind' | 'budget'>[] = [
  {
    name: 'stream-offset-unchecked',
    harm: 'a stream goes on after NATS has lost, repeated or reordered one of its messages',
    patches: [inStream('offset !== this.#received || ', '')],
    says: /delivers other bytes than were written/,
  },
  {
    name: 'stream-credit-ignored',
    harm: 'a stream sends more than the other end has allowed, which fills the NATS servers',
    patches: [inStream('this.#sendLimit - this.#sent, roomBytes)', 'roomBytes)')],
    says: /beyond its window/,
  },
  {
    name: 'stream-without-probe',
    harm: 'an idle stream never notices that its other end has gone',
    patches: [
      inStream(
        'timerSlackMs) {\n      this.#publish(this.#message(StreamKind.data))',
        'timerSlackMs) {\n      this.#sentMs = nowMs',
      ),
    ],
    says: /stays open after its other end has gone/,
  },
]

export const fabricMutants: readonly Mutant[] = bugs.map((bug) => ({
  ...bug,
  kind: 'sim-fabric',
  budget: { plans: 100, cpuSeconds: 300 },
}))
