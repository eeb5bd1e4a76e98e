// The connection of one command to a fabric, which is the NATS system through which it reaches the nodes. This file is
// loaded only for `--fabric`.

import type { ConnectOptions } from '@quorate/client'
import { Fabric, meantCluster, viaNetwork } from '@quorate/client/private'
import { eachOnce } from '@quorate/node/fabric/fabric-target'
import { connectFabric } from '@quorate/node/fabric/nats-connection.io'
import { QuorateError } from '@quorate/protocol'
import { fabricNamePattern, fabricNameRule, shown } from '@quorate/protocol/private'
import { GuidedError, UsageError } from './errors.ts'
import { type FabricFlags, natsLoginAdvice } from './fabric-flags.ts'
import { fabricAdvice, type Target } from './target.ts'

const skipped = eachOnce((reason) => void process.stderr.write(`warning: ${reason}\n`))
const chooseAdvice =
  'until then, choose one with --plan FILE or --data DIR in place of any other login'

/** Connects to NATS, and disconnects when `use` has ended. `use` must close the clients that it opens. */
export async function withFabric<Result>(
  flags: FabricFlags,
  use: (fabric: Fabric) => Promise<Result>,
  loginAdvice: string = natsLoginAdvice,
): Promise<Result> {
  const { fabric: urls, fabricName } = flags
  if (fabricName !== undefined && !fabricNamePattern.test(fabricName)) {
    throw new UsageError(`--fabric-name ${shown(fabricName)} ${fabricNameRule}`)
  }
  const connection = await connectFabric({
    ...flags,
    urls: [urls],
    skipped,
    name: 'quorate command',
  }).catch((error: QuorateError) =>
    guided(error, error.code === 'QUORATE_PERMISSION' ? loginAdvice : connectAdvice(error)),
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
  const found = await fabric.discover(signal, target).catch((error: QuorateError) => {
    const canChoose = error.code === 'QUORATE_WRONG_CLUSTER' && meantCluster(target) === undefined
    return guided(error, canChoose ? chooseAdvice : fabricAdvice)
  })
  // A command that passes addresses has connected before, and has printed the warning then.
  if (found.otherClusterId !== undefined && addresses === undefined) {
    process.stderr.write(
      `warning: cluster ${found.otherClusterId} uses the same NATS subjects, so neither cluster serves standard NATS clients; stop it, or start it with a --fabric-name of its own\n`,
    )
  }
  return {
    ...target,
    clusterId: found.clusterId,
    servers: (addresses ?? found.addresses).join(','),
    via: { [viaNetwork]: fabric.network } as ConnectOptions,
  }
}

/** A server that fails the TLS handshake is running. The pattern must not match the scheme `tls:` of its URL. */
export function connectAdvice({ message }: QuorateError): string {
  return /\b(?:tls|ssl)\b(?!:)|certificate/i.test(message)
    ? `check that --fabric-ca, --fabric-cert, --fabric-key and --fabric-tls-first match the TLS settings of the NATS server, and ${fabricAdvice}`
    : `check that the NATS server runs, and ${fabricAdvice}`
}

function guided(error: unknown, next: string): never {
  const needsAdvice = error instanceof QuorateError && error.code !== 'QUORATE_INVALID_ARGUMENT'
  throw needsAdvice ? new GuidedError(error, { next }) : error
}
