// Rewords the errors of the library and of the nodes for the command line. They name options such as `segmentTime`, and
// values in milliseconds or bytes, but the user has typed a flag such as `--segment-time 31d`.

import { sizeText, topicOptionText } from '@quorate/node/text/units'
import { QuorateError } from '@quorate/protocol'
import { shellLine, type TopicOption, topicOptionList } from '@quorate/protocol/private'
import { GuidedError } from './common/errors.ts'
import { fabricFlagTable } from './common/fabric-flags.ts'

/** Returns the error in the words of the arguments `argv`. An error that names none of their flags is not changed. */
export function inFlagWords(error: unknown, argv: readonly string[]): unknown {
  if (!(error instanceof QuorateError) || error.detail === undefined) return error
  if (error.code === 'QUORATE_TOPIC_EXISTS') return differences(error.detail, argv) ?? error
  if (error.code === 'QUORATE_OFFSET_OUT_OF_RANGE') return marksLimit(error) ?? error
  if (error.code !== 'QUORATE_INVALID_ARGUMENT') return error
  const detail = invalidValue(error.detail, argv) ?? segmentAboveRetention(error.detail)
  return detail === undefined ? error : new QuorateError(error.code, detail, { cause: error.cause })
}

/** Rewords a text that begins like `segmentTime is 2678400000, but`. */
function invalidValue(detail: string, argv: readonly string[]): string | undefined {
  const [, name = '', rest = ''] =
    /^([a-zA-Z]+) is (?:"(?:[^"\\]|\\.)*"…?|[\w.-]+)([,;] .*)$/s.exec(detail) ?? []
  const flag = flagOf(name)
  const typed = typedValue(flag, argv)
  if (typed === undefined) return undefined
  const reason = rest
    .replace(/(\d+) bytes/g, (_all, bytes) => sizeText(Number(bytes)))
    .replace(/'(\d+[a-z]+|unlimited)'/g, '$1')
    .replace(`leave ${name} out`, `leave ${flag} out`)
  return `${flag} is ${typed}${reason}`
}

/** Rewords the refusal of `group reset --keep-marks`. The usual text and advice for its code are about deleted offsets. */
function marksLimit(error: QuorateError): GuidedError | undefined {
  const found = /^(\S+)\/(\d+): a reset that keeps marks cannot go back before offset (\d+)/.exec(
    error.detail ?? '',
  )
  if (found === null) return undefined
  const [, topic, partition, offset] = found
  return new GuidedError(error, {
    headline: `--keep-marks cannot go back before offset ${offset} of ${topic}/${partition}, because an earlier reset ran without --keep-marks`,
    next: `reset this partition with --partition ${partition} --to ${offset} or a later offset; to go back further, leave out --keep-marks, and the handler does its database work again`,
  })
}

function segmentAboveRetention(detail: string): string | undefined {
  const found = /^segmentBytes (\d+) is above retentionBytes (\d+)$/.exec(detail)
  if (found === null) return undefined
  const [segment, retention] = found.slice(1).map((bytes) => sizeText(Number(bytes)))
  return `--segment-bytes ${segment} is above --retention-bytes ${retention}; lower the first, or raise the second`
}

/** Rewords what `createTopic` says about an existing topic, such as `orders has retention 604800000, not 5000. To…`. */
function differences(detail: string, argv: readonly string[]): GuidedError | undefined {
  const [, topic = '', list] = /^(\S+) has (.*?)\. [A-Z]/.exec(detail) ?? []
  if (list === undefined) return undefined
  const all = list.split('; ').map((each) => {
    const [name = '', actual = '', , wanted = ''] = each.replace(/[',]/g, '').split(' ')
    const flag = flagOf(name)
    const option = topicOptionList.find(({ clientName }) => clientName === name)
    return { flag, actual: optionText(option, actual), wanted: typedValue(flag, argv) ?? wanted }
  })
  const texts = all.map(({ flag, actual, wanted }) => `${flag} ${actual}, not ${wanted}`)
  const error = new QuorateError('QUORATE_TOPIC_EXISTS', `${topic} has ${texts.join('; ')}`)
  const changes = all.flatMap(({ flag, wanted }) => [flag, wanted])
  const target = [
    ...fabricFlagTable.map(({ flag }) => flag),
    '--server',
    '--credentials',
    '--plan',
    '--data',
  ].flatMap((flag) => {
    if (flag === '--fabric-tls-first') return argv.includes(flag) ? [flag] : []
    // An address may contain a password, which must not be printed.
    const value = typedValue(flag, argv)?.replace(/[^/,]*@/g, (text) =>
      flag === '--server' ? '' : text,
    )
    return value === undefined ? [] : [flag, value]
  })
  const next = detail.includes('Partitions cannot be removed')
    ? 'partitions cannot be removed, so leave --partitions out or choose another name'
    : shellLine(['quorate', 'topic', 'alter', topic, ...changes, ...target])
  return new GuidedError(error, { next })
}

function optionText(option: TopicOption | undefined, value: string): string {
  return option !== undefined && /^\d+$/.test(value)
    ? topicOptionText(option, Number(value))
    : value
}

function flagOf(name: string): string {
  return `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}`
}

/** Returns the last value that the arguments give for a flag. */
function typedValue(flag: string, argv: readonly string[]): string | undefined {
  const at = argv.findLastIndex((word) => word === flag || word.startsWith(`${flag}=`))
  if (at === -1 || flag === '--') return undefined
  return argv[at] === flag ? argv[at + 1] : argv[at]!.slice(flag.length + 1)
}
