// The types of Kafka's topic options, and the rules by which Kafka accepts or refuses their values.

import { listItems } from '../../metadata/kafka-topic-configs.ts'

/** The numbers by which DescribeConfigs reports the type of an option. */
export const configTypes = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 }
export type ConfigType = keyof typeof configTypes

export interface ValueRule {
  readonly type: ConfigType
  /** Completes the sentence "it must be". */
  readonly expected: string
  /** Tests a value that has no white space around it. */
  accepts(text: string): boolean
  /** The length of the longest value, which bounds what a topic stores. The default is `valueLengthMax`. */
  readonly lengthMax?: number
}

/** It leaves room for any 64-bit number. */
export const valueLengthMax = 32

const intMax = 2 ** 31 - 1
const longMin = '-9223372036854775808'
export const longMax = '9223372036854775807'

/** Returns true if one whole number is above another. It compares their digits, because a double lacks the precision. */
export function isAbove(one: string, other: string): boolean {
  if (Number(one) !== Number(other)) return Number(one) > Number(other)
  const digitsOf = (text: string): string => text.replace(/\D/g, '').padStart(valueLengthMax, '0')
  return Number(one) < 0 ? digitsOf(one) < digitsOf(other) : digitsOf(one) > digitsOf(other)
}

function wholeNumber(type: ConfigType, min: string, max: string): ValueRule {
  return {
    type,
    expected: `a whole number from ${min} to ${max}`,
    accepts: (text) => /^[+-]?\d+$/.test(text) && !isAbove(min, text) && !isAbove(text, max),
  }
}

export function int(min: number, max: number = intMax): ValueRule {
  return wholeNumber('int', String(min), String(max))
}

export function long(min?: number): ValueRule {
  return wholeNumber('long', String(min ?? longMin), longMax)
}

/** Extends a rule by the value -1, which means `meaning`. */
export function orMinusOne(rule: ValueRule, meaning: string): ValueRule {
  return {
    type: rule.type,
    expected: `${rule.expected}, or -1 for ${meaning}`,
    accepts: (text) => text === '-1' || rule.accepts(text),
  }
}

export function oneOf(...choices: string[]): ValueRule {
  return {
    type: 'string',
    expected: choices.map((choice) => `"${choice}"`).join(' or '),
    accepts: (text) => choices.includes(text),
  }
}

export const anyText: ValueRule = { type: 'string', expected: 'text', accepts: () => true }

export const trueOrFalse: ValueRule = {
  type: 'boolean',
  expected: 'true or false',
  accepts: (text) => /^(true|false)$/i.test(text),
}

export const ratio: ValueRule = {
  type: 'double',
  expected: 'a number from 0 to 1',
  accepts: (text) => /^\+?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text) && Number(text) <= 1,
}

export const cleanupPolicies: ValueRule = {
  type: 'list',
  expected: '"delete" or "compact" or "compact,delete"',
  accepts: (text) =>
    text !== '' && listItems(text).every((item) => item === 'delete' || item === 'compact'),
}

export const replicaList: ValueRule = {
  type: 'list',
  expected: '"*", or a list such as "0:1,1:2" of partitions with their brokers',
  accepts: (text) => text === '*' || listItems(text).every((item) => /^(\d+:\d+)?$/.test(item)),
  lengthMax: 256,
}
