// The connection of one command to a fabric, which is the NATS system through which it reaches the nodes. This file is
// loaded only for `--fabric`.

import type { ConnectOptions } from '@quorate/client'
import { Fabric, viaNetwork } from '@quorate/client/private'
import { QuorateError } from '@quorate/protocol'
import { fabricNamePattern, fabricNameRule, shown } from '@quorate/protocol/private'
import { connectFabric } from '../../fabric/nats-connection-node.ts'
import { GuidedError, UsageError } from './errors.ts'
import { type FabricFlags, natsLoginAdvice } from './fabric-flags.ts'
import { fabricAdvice, type Target } from './target.ts'

const checkFlags =
  'check that the NATS server runs, and check --fabric, --fabric-creds and --fabric-ca'

/** Connects to NATS, and disconnects when `use` has ended. `use` must close the clients that it opens. */
export async function withFabric<Result>(
  { fabric: urls, fabricCreds: credsFile, fabricCa: caFile, fabricName }: FabricFlags,
  use: (fabric: Fabric) => Promise<Result>,
): Promise<Result> {
  if (fabricName !== undefined && !fabricNamePattern.test(fabricName)) {
    throw new UsageError(`--fabric-name ${shown(fabricName)} ${fabricNameRule}`)
  }
  const connection = await connectFabric({
    urls: [urls],
    credsFile,
    caFile,
    name: 'quorate command',
  }).catch((error: QuorateError) =>
    guided(error, error.code === 'QUORATE_PERMISSION' ? natsLoginAdvice : checkFlags),
  )
  const fabric = new Fabric(connection, fabricName)
  try {
    return await use(fabric)
  } finally {
    await fabric.close()
    await connection.close()
  }
}

/** Finds the cluster, and returns a target with the names of its nodes on the fabric, or with `addresses`. */
export async function targetOn(
  fabric: Fabric,
  target: Target,
  addresses: readonly string[] | undefined,
  signal: AbortSignal | undefined,
): Promise<Target> {
  const found = await fabric.discover(signal).catch((error) => guided(error, fabricAdvice))
  return {
    ...target,
    servers: (addresses ?? found.addresses).join(','),
    via: { [viaNetwork]: fabric.network } as ConnectOptions,
  }
}

function guided(error: unknown, next: string): never {
  const needsAdvice = error instanceof QuorateError && error.code !== 'QUORATE_INVALID_ARGUMENT'
  throw needsAdvice ? new GuidedError(error, { next }) : error
}
