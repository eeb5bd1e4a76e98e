// The names of the journal's objects. An object is stored as `journal/<hour>/<name>`, so that the newest one, or the
// one for a given time, is found with two short listings. Names sort by time.
import { type BackupFolder, isHourName, journalName } from '../files/layout.ts'
import { namesIn } from '../files/reader.ts'

/** The suffix of an object that is not a restore point, but holds entries that a later point needs. */
const partSuffix = '.part'
/** The suffix of an unfinished object in a directory. Its name begins with the id of its run. */
export const temporarySuffix = '.tmp'
const namePattern = /^(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)(\d{3})Z-[0-9a-f]{8}(?:\.part)?$/

/** Returns a name such as `20270131T120005123Z-5f3a9c01`. `runId` has 8 hex digits, and differs between commands. */
export function objectName(timeMs: number, runId: string, isPoint: boolean): string {
  const time = new Date(timeMs).toISOString().replace(/[-:.]/g, '')
  return `${time}-${runId}${isPoint ? '' : partSuffix}`
}

export function isObjectName(name: string): boolean {
  return Number.isFinite(timeOfName(name))
}

export function isPointName(name: string): boolean {
  return !name.endsWith(partSuffix)
}

/** Returns the time in a name, or NaN if it is not the name of an object. */
export function timeOfName(name: string): number {
  if (!namePattern.test(name)) return Number.NaN
  return Date.parse(name.replace(namePattern, '$1-$2-$3T$4:$5:$6.$7Z'))
}

export function runIdOf(name: string): string {
  return name.slice(name.indexOf('-') + 1).replace(partSuffix, '')
}

export function hourOf(name: string): string {
  return name.slice(0, 'YYYYMMDDTHH'.length)
}

export function journalPath({ folder }: BackupFolder): string {
  return `${folder}/${journalName}`
}

export function hourPath(from: BackupFolder, hour: string): string {
  return `${journalPath(from)}/${hour}`
}

export function objectPath(from: BackupFolder, name: string): string {
  return `${hourPath(from, hourOf(name))}/${name}`
}

/** Returns the hours that have a directory in the journal, oldest first. */
export function journalHours(from: BackupFolder): string[] {
  return namesIn(from, journalPath(from)).filter(isHourName)
}

/** Returns the names of the objects of one hour, oldest first. */
export function namesOfHour(from: BackupFolder, hour: string): string[] {
  const names = namesIn(from, hourPath(from, hour))
  return names.filter((name) => isObjectName(name) && hourOf(name) === hour)
}

/** Yields the names of all objects, oldest first. It lists one hour at a time. */
export function* journalNames(from: BackupFolder): Generator<string> {
  for (const hour of journalHours(from)) yield* namesOfHour(from, hour)
}

/** Returns the name of the last restore point at or before a time, if there is one. */
export function lastPointName(
  from: BackupFolder,
  atMs: number = Number.POSITIVE_INFINITY,
): string | undefined {
  for (const hour of journalHours(from).reverse()) {
    if (timeOfName(`${hour}0000000Z-00000000`) > atMs) continue
    const names = namesOfHour(from, hour)
    const found = names.findLast((name) => isPointName(name) && timeOfName(name) <= atMs)
    if (found !== undefined) return found
  }
  return undefined
}

/** Returns the latest time in the name of any object, or 0 if there is none. */
export function newestTime(from: BackupFolder): number {
  for (const hour of journalHours(from).reverse()) {
    const name = namesOfHour(from, hour).at(-1)
    if (name !== undefined) return timeOfName(name)
  }
  return 0
}

/** Yields the names of the objects after a time, oldest first. It lists one hour at a time. */
export function* namesAfter(from: BackupFolder, atMs: number): Generator<string> {
  for (const hour of journalHours(from)) {
    if (timeOfName(`${hour}5959999Z-00000000`) <= atMs) continue
    yield* namesOfHour(from, hour).filter((name) => timeOfName(name) > atMs)
  }
}

/**
 * The number of hours that are searched for the latest point. A clock that jumps ahead creates a directory for a future
 * hour, so the newest three directories still include the current hour after two such jumps.
 */
const recentHours = 3

/** Returns the last restore point of each command that has stored one in the newest hours, newest first. */
export function lastPointsOfRuns(from: BackupFolder): string[] {
  const lastOfRun = new Map<string, string>()
  let hours = 0
  for (const hour of journalHours(from).reverse()) {
    const names = namesOfHour(from, hour).filter(isPointName).reverse()
    for (const name of names) if (!lastOfRun.has(runIdOf(name))) lastOfRun.set(runIdOf(name), name)
    if (names.length > 0) hours += 1
    if (hours === recentHours) break
  }
  return [...lastOfRun.values()]
}
