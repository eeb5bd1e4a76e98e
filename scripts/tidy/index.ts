// The list of rules, in the order in which they report.

import { checkBans } from './bans.ts'
import { checkCycles } from './cycles.ts'
import { checkDeadFiles } from './dead-files.ts'
import { checkDirection } from './direction.ts'
import { checkErrorCodes } from './error-codes.ts'
import type { Finding } from './finding.ts'
import { checkHandlers } from './handlers.ts'
import { checkMarkdown } from './markdown.ts'
import { checkPromises } from './promises.ts'
import type { Repository } from './repository.ts'
import { checkFileSizes, checkFunctionSizes } from './sizes.ts'
import { checkTestFiles } from './test-files.ts'
import { checkHeaders, checkLeftovers, checkNamedFiles } from './text.ts'
import { checkTypeNames } from './type-names.ts'

const rules = [
  checkFileSizes,
  checkFunctionSizes,
  checkDirection,
  checkCycles,
  checkHandlers,
  checkTypeNames,
  checkDeadFiles,
  checkTestFiles,
  checkBans,
  checkHeaders,
  checkLeftovers,
  checkNamedFiles,
  checkMarkdown,
  checkPromises,
  checkErrorCodes,
]

export function checkAll(repository: Repository): Finding[] {
  return rules.flatMap((rule) => rule(repository))
}
