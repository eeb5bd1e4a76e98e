// Says what a valid node id and a valid incarnation are, for every file and message that contains one.
import { s } from '@quorate/protocol/private'

export const nodeIdSchema = s.matching(
  /^[A-Za-z0-9-]{1,32}$/,
  'a string of 1 to 32 letters, digits and dashes',
)

/** The fields that identify one data directory of a node. */
export const incarnationFields = { nodeId: nodeIdSchema, incarnation: s.hex(16) }
