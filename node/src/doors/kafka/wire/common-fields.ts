// The fields that messages of several subjects share.

import { int16, int32, string, structs } from './fields.ts'

/** A set of authorized operations. Its default value says that they are unknown. */
export const unknownOperations = int32.or(-(2 ** 31))

export const partitionErrors = structs({
  name: string,
  partitions: structs({ partitionIndex: int32, errorCode: int16 }),
})
