// The part of `quorate dev --fabric` that checks the fabric before any node starts. This file is loaded only for
// `--fabric`.

import { QuorateError } from '@quorate/protocol'
import { GuidedError } from '../common/errors.ts'
import { withFabric } from '../common/fabric.ts'
import { devLoginAdvice, type FabricFlags } from '../common/fabric-flags.ts'

/**
 * Throws if the NATS server cannot be used, or if a cluster already answers there. A second cluster on the same
 * subjects would make the first one refuse the clients whose credentials do not name it.
 */
export async function checkFabric(flags: FabricFlags): Promise<void> {
  const found = await withFabric(
    flags,
    (fabric) =>
      fabric.discover().then(
        ({ clusterId }) =>
          new QuorateError(
            'QUORATE_WRONG_CLUSTER',
            `cluster ${clusterId} already uses this fabric`,
          ),
        (error: QuorateError) => (error.code === 'QUORATE_WRONG_CLUSTER' ? error : undefined),
      ),
    devLoginAdvice,
  )
  if (found === undefined) return
  throw new GuidedError(found, { next: 'choose a name of your own with --fabric-name NAME' })
}
