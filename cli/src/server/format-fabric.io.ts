// Lets `server format` dial nodes over a fabric, as a node does. This file is loaded only for `--fabric`.
import { randomBytes } from 'node:crypto'
import { openFabricConnections } from '@quorate/node/fabric/fabric-connections.io'
import { FabricLinks } from '@quorate/node/fabric/fabric-links'
import type { Network } from '@quorate/node/mesh/network'
import type { EventLog } from '@quorate/node/observe/log'
import { QuorateError } from '@quorate/protocol'
import {
  type FabricHost,
  FabricSubjects,
  fabricLimits,
  fabricNamePattern,
  fabricNameRule,
  shown,
} from '@quorate/protocol/private'
import { UsageError } from '../common/errors.ts'
import type { FabricFlags } from '../common/fabric-flags.ts'

const host: FabricHost = {
  monotonicMs: () => Math.floor(performance.now()),
  setTimer: (fire, delayMs) => setTimeout(fire, delayMs).unref(),
  clearTimer: (handle) => clearTimeout(handle as NodeJS.Timeout),
  nextTurn: (run) => void setImmediate(run),
}

/** Returns a log that passes on the reason for a failed connection, and prints other warnings as notes. */
function logFor(failed: (reason: string) => void): EventLog {
  const warn: EventLog['warn'] = (event, fields) => {
    const reason = String(fields?.['reason'])
    if (event === 'fabric.connect-failed') failed(reason)
    else process.stderr.write(`note: ${reason}\n`)
  }
  return { info: () => {}, warn, error: () => {} }
}

/** Calls `use` with links over the fabric. Rejects with QUORATE_CONNECTION_FAILED if NATS cannot be reached. */
export async function withFabricLinks<Result>(
  flags: FabricFlags,
  clusterId: string,
  use: (network: Pick<Network, 'connect'>) => Promise<Result>,
): Promise<Result> {
  const { fabric, fabricName } = flags
  if (fabricName !== undefined && !fabricNamePattern.test(fabricName))
    throw new UsageError(`--fabric-name ${shown(fabricName)} ${fabricNameRule}`)
  const subjects = new FabricSubjects(fabricName)
  const target = { ...flags, urls: [fabric], name: 'quorate command' }
  const failures: string[] = []
  const connections = await openFabricConnections(
    target,
    logFor((reason) => failures.push(reason)),
  )
  if (failures.length > 0) {
    await connections.close()
    throw new QuorateError('QUORATE_CONNECTION_FAILED', failures[0])
  }
  const links = new FabricLinks({
    fabric: { ...connections, isDirectToo: false },
    subjects,
    limits: fabricLimits,
    host,
    clusterId,
    nonce: () => randomBytes(16).toString('hex'),
  })
  try {
    return await use(links)
  } finally {
    links.close()
    await connections.close()
  }
}
