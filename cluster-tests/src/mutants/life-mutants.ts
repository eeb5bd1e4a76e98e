// Mutants that take days to show: periodic work meets short-lived topics and wrong clocks.
import type { Mutant } from './mutant.ts'

export const lifeMutants: readonly Mutant[] = [
  {
    name: 'checked-file-outlived',
    kind: 'sim-life',
    harm: 'the check of a file goes on with the next one when its topic is deleted',
    patches: [
      {
        file: 'node/src/storage/scrubber.ts',
        find: '    else this.#read(this.#reading)\n',
        replace: '    else this.#read(Object.assign(this.#reading, { item }))\n',
      },
      {
        file: 'node/src/storage/scrubber.ts',
        find: '    this.#letGo()\n    this.#again = false\n',
        replace: '    this.#again = false\n',
      },
    ],
    budget: { plans: 10, cpuSeconds: 100 },
    says: /background\.failed.*"scrub"/,
  },
  {
    name: 'route-outlived',
    kind: 'sim-life',
    harm: 'a client that knew a deleted topic cannot read the one that was made under its name',
    patches: [
      {
        file: 'client/src/core/reader/reader.ts',
        find: "error?.code === 'QUORATE_UNKNOWN_TOPIC' && remainingMs > 0",
        replace: "error?.code === 'QUORATE_UNKNOWN_TOPIC' && remainingMs < 0",
      },
      // Also disable the refresh of old routes, which would otherwise hide the bug after 30 seconds.
      {
        file: 'client/src/core/reader/reader.ts',
        find: 'parts.routing.recentRoute(settings.topic)',
        replace: 'parts.routing.route(settings.topic)',
      },
    ],
    budget: { plans: 10, cpuSeconds: 100 },
    says: /was made .* and cannot be read/,
  },
  {
    name: 'wrong-clock-stamps',
    kind: 'sim-life',
    harm: 'a leader whose clock is years ahead stamps its log with it, and nothing grows old any more',
    patches: [
      {
        file: 'node/src/replication/clock-watch.ts',
        find: 'if (this.#sorted.length === 0) return wallMs',
        replace: 'if (this.#sorted.length >= 0) return wallMs',
      },
      {
        file: 'node/src/replication/log-clock.ts',
        find: 'lastMs - wallMs <= limits.logTimeAheadMsMax',
        replace: 'lastMs - wallMs <= Number.MAX_VALUE',
      },
    ],
    budget: { plans: 40, cpuSeconds: 400 },
    says: /beyond their age/,
  },
]
