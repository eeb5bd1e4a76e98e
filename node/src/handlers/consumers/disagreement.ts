// Describes how the members of a group disagree on its settings, in words that name both values. Members
// get the text with the reply to their session request and emit it as a warning. `doctor` reports it too.

import type { MemberSettings, SessionMember, SessionReply } from '@quorate/protocol'
import type { GroupRecord } from '../../metadata/group-record.ts'
import { currentSet, type SettingsSet } from '../../metadata/settings-history.ts'
import { durationText } from '../../text/units.ts'
import type { Needs } from '../common/context.ts'
import { firstWithin } from '../common/page.ts'

type Context = Needs<'metadata'>

type SettingName = keyof MemberSettings
const settingNames: readonly SettingName[] = ['filter', 'rate', 'retry']
const valueLengthMax = 300
/** The size limit for the warnings in a session reply. It leaves room for the reply's other fields. */
const warningsBytesMax = 64 * 1024

/** Describes what the members ask for and which settings apply. Returns undefined if all members agree. */
export function disagreementOf(record: GroupRecord): string | undefined {
  const current = record.history && currentSet(record.history)
  return current && comparison(record, current, 'Some members ask', 'others ask')
}

/**
 * Returns warnings for those members of a session whose settings conflict with other members of their group. A
 * member that does not report its `settingsId` gets no warning.
 */
export function mismatchesOf(
  context: Context,
  members: readonly SessionMember[],
): Pick<SessionReply, 'mismatches'> {
  const byText = new Map<string, number[]>()
  for (const { member, groupId, revision, settingsId } of members) {
    const record = context.metadata().groupById(groupId)
    const sets = record?.history?.sets ?? []
    const own = sets.length > 1 ? sets.find(({ id }) => id === settingsId) : undefined
    if (record === undefined || own === undefined || record.revision < revision) continue
    const compared = comparison(record, own, 'This consumer asks', 'another one asks')
    if (compared === undefined) continue
    const where = own.pattern ?? context.metadata().topicById(record.topicId)!.name
    const parking = record.protectedFilters
      ? ` Records that match only an earlier filter are parked; list them with: quorate park ls ${record.name}`
      : ''
    const isOverruled = own.filter && JSON.stringify(own.filter) !== JSON.stringify(record.filter)
    const excluded = isOverruled
      ? ' This consumer can receive records that its own filter excludes; to consume with two filters, use two groups.'
      : ''
    const text = `The members of group ${record.name} disagree on its settings for ${where}. ${compared}${excluded}${parking}`
    byText.set(text, byText.get(text) ?? [])
    byText.get(text)!.push(member)
  }
  const all = [...byText].map(([detail, numbers]) => ({ detail, members: numbers }))
  return all.length === 0 ? {} : { mismatches: firstWithin(all, warningsBytesMax) }
}

/**
 * Describes how the settings `own` differ from the newest other settings that members still use. Returns undefined
 * if there is no difference.
 */
function comparison(
  record: GroupRecord,
  own: SettingsSet,
  ownAsks: string,
  otherAsks: string,
): string | undefined {
  const differences = (other: MemberSettings): SettingName[] =>
    settingNames.filter((name) => JSON.stringify(own[name]) !== JSON.stringify(other[name]))
  const other = record.history!.sets.findLast(
    (set) => set.state === 'live' && differences(set).length > 0,
  )
  if (other === undefined) return undefined
  const names = differences(other)
  const showsBackoff = `${own.retry.backoffMs}` !== `${other.retry.backoffMs}`
  const shown = (settings: MemberSettings): string => settingsText(settings, names, showsBackoff)
  return `${ownAsks} for ${shown(own)}, but ${otherAsks} for ${shown(other)}. The group uses ${shown(record)}.`
}

function settingsText(
  { filter, rate, retry }: MemberSettings,
  names: SettingName[],
  showsBackoff: boolean,
): string {
  const attempts = `${retry.attempts} ${retry.attempts === 1 ? 'attempt' : 'attempts'}`
  const backoff = ` with backoff ${retry.backoffMs.map(durationText).join(' ')}`
  const texts: Record<SettingName, string> = {
    filter: filter === undefined ? 'no filter' : `filter ${JSON.stringify(filter)}`,
    rate: rate === undefined ? 'no rate' : `rate ${rate}`,
    retry: showsBackoff ? attempts + backoff : attempts,
  }
  const cut = (text: string): string =>
    text.length > valueLengthMax ? `${text.slice(0, valueLengthMax).toWellFormed()}…` : text
  return names.map((name) => cut(texts[name])).join(' and ')
}
