// The types of Kafka's topic options, and the rules for their values. The rules check the type, but not Kafka's ranges,
// because earlier releases accept values outside of those.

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

export const longMax = '9223372036854775807'

export const int: ValueRule = {
  type: 'int',
  expected: 'a whole number',
  accepts: (text) => /^[+-]?\d{1,19}$/.test(text),
}

export const long: ValueRule = { ...int, type: 'long' }

export function notNegative(rule: ValueRule): ValueRule {
  return {
    type: rule.type,
    expected: `${rule.expected} of at least 0`,
    accepts: (text) => rule.accepts(text) && Number(text) >= 0,
  }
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
  expected: 'a number',
  accepts: (text) => /^\+?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i.test(text),
}

export const cleanupPolicies: ValueRule = {
  type: 'list',
  expected: '"delete" or "compact" or "compact,delete"',
  accepts: (text) =>
    text !== '' && listItems(text).every((item) => item === 'delete' || item === 'compact'),
}

export const replicaList: ValueRule = { ...anyText, type: 'list', lengthMax: 4096 }
