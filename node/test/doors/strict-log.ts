// A door catches and logs every exception, which would hide a failed assertion from a test.

import { recordingLog } from '../../src/observe/log.ts'

/** Returns a recording log that throws when it is given a failed assertion. */
export function strictLog(): ReturnType<typeof recordingLog> {
  const log = recordingLog()
  return {
    ...log,
    error: (event, fields) => {
      log.error(event, fields)
      if (String(fields?.['error']).includes('assertion failed')) throw fields?.['error']
    },
  }
}
