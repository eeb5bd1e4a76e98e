// Remembers a node's zone and addresses from one start to the next, in the checked text file `last-start`. A start that
// leaves out one of these options would otherwise move the node back to where it was formatted. The file is only a
// hint, so a missing or damaged one is ignored, and no remembered value can keep the node from starting.
import { createServer } from 'node:net'
import { s, type ValueOf } from '@quorate/protocol/private'
import { sizeLevel } from '../limits/level.ts'
import type { EventLog } from '../observe/log.ts'
import type { Disk } from '../storage/disk/disk.ts'
import {
  checkedFields,
  encodeCheckedText,
  readCheckedFileSync,
  replaceFileSync,
} from '../storage/folder/checked-text.ts'
import { certificatePath, formatVersion } from '../storage/folder/layout.ts'
import { formatAddress, type HostAndPort, isLoopback, parseAddress } from '../text/address.ts'
import { isWildcard, noZone, type ServerConfig, sharePort } from './config.ts'

const magic = 'quorate-last-start'
const text = s.optionalOrUndefined(s.text)
const startSchema = s.inline({
  zone: text,
  listen: text,
  advertise: text,
  http: text,
  /** The options for the ports that were open, and that a start without the option leaves closed. */
  ports: s.list(s.text),
})
type StoredStart = ValueOf<typeof startSchema>

export interface RecalledStart {
  /** The given options, completed by those of the last start. */
  readonly config: ServerConfig
  /**
   * Stores the options for the next start, if the data directory's feature level allows that. Call it only once the node
   * listens, so that a mistyped address is not stored. A failure is logged.
   */
  remember(featureLevel: number): void
}

/** Fills in the zone and addresses that `given` omits with the values from the node's last start, and logs those values. */
export async function recallLastStart(
  disk: Disk,
  given: ServerConfig,
  log: EventLog,
): Promise<RecalledStart> {
  const path = `${given.data}/last-start`
  let stored = checkedFields(readCheckedFileSync(disk, path), magic, startSchema)
  const last = stored ?? { ports: [] }
  const next = nextStart(given, last)
  const hasCertificate = given.tlsCert !== undefined || disk.existsSync(certificatePath(given.data))
  const usable = async (
    option: string,
    address: string | undefined,
    other: HostAndPort | undefined,
  ) => {
    if (address === undefined) return undefined
    const bind = parseAddress(address)
    const isAllowed = given.insecure || hasCertificate || isLoopback(bind.host)
    const reason = isAllowed
      ? await bindFailure(bind, [other, given.kafkaListen])
      : 'it needs a certificate or --insecure'
    if (reason === undefined) return bind
    log.warn('node.address-ignored', { option, address, reason })
    return undefined
  }
  const recallsListen = given.listen === undefined && given.fabric === undefined
  const http = given.isHttpGiven ? undefined : await usable('--http', next.http, given.listen)
  const listen = recallsListen
    ? await usable('--listen', next.listen, http ?? given.http)
    : given.listen
  // Without a port, the address of `--listen` is still the name under which the other nodes look for this one.
  const name = given.fabric !== undefined && listen === undefined ? next.listen : undefined
  const isListenIgnored = recallsListen && listen === undefined && next.listen !== undefined
  const advertise = isListenIgnored ? given.advertise : (next.advertise ?? name)
  const recalled = {
    ...(given.zone === undefined && next.zone !== undefined && { zone: next.zone }),
    ...(listen !== given.listen && { listen: next.listen }),
    ...(advertise !== given.advertise && { advertise }),
    ...(http !== undefined && { http: next.http }),
  }
  if (Object.keys(recalled).length > 0) log.info('node.options-recalled', recalled)
  for (const option of last.ports) {
    if (!next.ports.includes(option)) log.warn('node.port-closed', { option })
  }
  return {
    config: { ...given, zone: next.zone, listen, advertise, http: http ?? given.http },
    remember(featureLevel) {
      if (featureLevel < sizeLevel || JSON.stringify(stored) === JSON.stringify(next)) return
      try {
        replaceFileSync(disk, path, encodeCheckedText({ magic, formatVersion, ...next }))
        stored = next
      } catch (error) {
        log.warn('node.options-unsaved', { error })
      }
    },
  }
}

/** Returns what to remember after this start. An option that is given replaces the remembered one. */
function nextStart(given: ServerConfig, last: StoredStart): StoredStart {
  const { zone, listen, advertise, http } = given
  // An address to listen on is also the one to advertise, unless it is a wildcard.
  const keepsAdvertise = listen === undefined || isWildcard(listen.host)
  return {
    zone: zone === noZone ? undefined : (zone ?? last.zone),
    listen: listen === undefined ? last.listen : lasting(listen),
    advertise: advertise ?? (keepsAdvertise ? last.advertise : undefined),
    http: given.isHttpGiven ? lasting(http) : last.http,
    ports: [
      ...(given.fabric === undefined || listen !== undefined ? ['--listen'] : []),
      ...(given.kafkaListen === undefined ? [] : ['--kafka-listen']),
    ],
  }
}

/** Returns the address as text. Returns undefined for port 0, because the next start would get another port anyway. */
function lasting(address: HostAndPort | undefined): string | undefined {
  return address?.port ? formatAddress(address.host, address.port) : undefined
}

/** Returns why the node cannot listen on the address in addition to its `others`, or undefined if it can. */
async function bindFailure(
  address: HostAndPort,
  others: readonly (HostAndPort | undefined)[],
): Promise<string | undefined> {
  if (others.some((other) => other !== undefined && sharePort(other, address)))
    return 'another option of this start uses its port'
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy())
    server.once('error', (error) => resolve(error.message))
    server.listen(address, () => server.close(() => resolve(undefined)))
  })
}
