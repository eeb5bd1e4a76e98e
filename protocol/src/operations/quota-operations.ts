// The operation that shows what the users take of the cluster. It is part of the table in operations.ts.

import { userTopReply } from '../bodies/user-usage-bodies.ts'
import { nothing } from './changes.ts'
import { sizeLevel } from './feature-levels.ts'
import { empty, operation } from './operation.ts'
import { monitor } from './rights.ts'

export const quotaOperations = {
  'user-top': operation({
    meaning: 'Lists the users that send most, read most, or have most connections.',
    request: empty,
    reply: userTopReply,
    needs: monitor,
    changes: nothing,
    level: sizeLevel,
    retry: 'safe',
    servedBy: 'all',
    withoutQuorum: true,
  }),
}
