// Defines the check that a door makes before it reads or parses the body of a request. handlers/dispatch.ts implements it.

import type { Verb } from '@quorate/protocol'
import type { ApiCall } from './request.ts'

/** Throws a QuorateError if the caller lacks a right that the request needs whatever its body is. */
export type Precheck = (call: Pick<ApiCall<Verb>, 'verb' | 'topic' | 'group' | 'caller'>) => void
