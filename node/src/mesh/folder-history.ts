// Compares two descriptions of one node's data directory, to find out whether it has lost its past.
//
// The age alone cannot show that for long: a directory that was formatted again, or restored from a copy, grows older
// too and passes the age that its peers remember. A directory therefore also records which run of its process took it
// to each age. If two descriptions name different runs for the same age, the directory's history has forked.
import { Mismatch, readValue, s, type ValueOf } from '@quorate/protocol/private'
import { type AgeRun, ageSchema, agesSchema, type FolderAge } from '../storage/folder/age-file.ts'

const claimSchema = s.inline({
  own: s.verbatim(ageSchema),
  /** What the sender has seen of the receiver and of a few other nodes. */
  seen: agesSchema,
  /** The incarnation under which the sender knows the receiver, if the receiver is a member. */
  registered: s.optional(s.lenient(s.text)),
  /** True if the sender is `server format`, which wants the receiver's claim but no link. */
  isQuestion: s.optional(s.withDefault(s.lenient(s.flag), false)),
})
/** What a node says in a handshake about its own data directory and those of others. */
export interface HistoryClaim extends ValueOf<typeof claimSchema> {}

/** The number of latest runs that a data directory remembers, besides its first one. */
const runsMax = 14
/** The boot id that stands for forgotten runs. No process has it. */
const forgotten = 0
/** The boot id of a version that records no runs. */
const unrecorded = -1

/** Returns the directory one age older, and records that the process with this boot id took it there. */
export function grownBy(folder: FolderAge, bootId: number): FolderAge {
  const { runs = [] } = folder
  const age = folder.age + 1
  if (runs.at(-1)?.[1] === bootId) return { ...folder, age }
  return shortened({ ...folder, age, runs: [...runs, [age, bootId]] }, runsMax)
}

/** Keeps the first run, which reveals a directory that was formatted again, and the `count` latest ones. */
export function shortened(folder: FolderAge, count: number): FolderAge {
  const [first, second, ...rest] = folder.runs ?? []
  if (first === undefined || second === undefined || rest.length < count) return folder
  return { ...folder, runs: [first, [second[0], forgotten], ...rest.slice(-count)] }
}

/** Returns true if neither description can be an earlier state of the other. */
export function isForked(one: FolderAge, other: FolderAge): boolean {
  const commonAge = Math.min(one.age, other.age)
  if (commonAge === 0) return false
  return [1, commonAge].some((age) => {
    const [first, second] = [runAt(one, age), runAt(other, age)]
    return first !== forgotten && second !== forgotten && first !== second
  })
}

/** Returns true if a directory lacks something that it had when it was `seen`. */
export function isOutOfDate(folder: FolderAge, seen: FolderAge): boolean {
  return folder.age < seen.age || isForked(folder, seen)
}

function runAt({ age: latest, runs = [] }: FolderAge, age: number): number {
  // An older version drops the runs when it rewrites the file, so only its latest age is known to be its own.
  if (runs.length === 0) return age === latest ? unrecorded : forgotten
  return runs.findLast(([fromAge]: AgeRun) => fromAge <= age)?.[1] ?? forgotten
}

/** Returns the claim in a JSON value, or undefined if it has none. */
export function historyClaimIn(value: unknown): HistoryClaim | undefined {
  const claim = readValue(claimSchema, value)
  return claim instanceof Mismatch ? undefined : claim
}
