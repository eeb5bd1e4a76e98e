// Runs one node in this process. This is the only file that gives the node the real clock, timers, disk, network and
// randomness. SIGTERM, SIGINT and SIGHUP start a graceful shutdown. A second signal ends the process immediately,
// which is crash-safe.
import { pbkdf2, randomBytes, randomInt } from 'node:crypto'
import { rmSync, writeFileSync } from 'node:fs'
import { flushCompileCache } from 'node:module'
import { BlockList } from 'node:net'
import { join } from 'node:path'
import type { Host, Random } from '@quorate/actors'
import type { ErrorCode, QuorateError } from '@quorate/protocol'
import { hashBytes } from './access/verifiers.ts'
import { BrokerNode } from './assembly/node.ts'
import { CertificateFiles } from './config/certificate.io.ts'
import { addressesOf, checkStrict, type ServerConfig } from './config/config.ts'
import type { NodeIssuer } from './config/issuer.io.ts'
import { type RecalledStart, recallLastStart } from './config/last-start.io.ts'
import type { NodeEnvironment, NodeOptions } from './config/node-environment.ts'
import { version } from './config/version.ts'
import { type HttpDoor, openHttpDoor } from './doors/http/http.io.ts'
import type { NatsPages } from './doors/http/routes.ts'
import type { FabricConnections } from './fabric/fabric-connections.io.ts'
import type { FabricOptions } from './fabric/fabric-options.ts'
import { type MemoryShares, memoryShares } from './limits/memory-shares.ts'
import { networkOfNode } from './mesh/network.io.ts'
import type { Certificate, Network } from './mesh/network.ts'
import { pinoLog } from './observe/log.io.ts'
import type { EventLog } from './observe/log.ts'
import { ProcessMemoryMeter } from './observe/memory-meter.io.ts'
import { metricsContentType } from './observe/metrics.ts'
import { registerProcessMetrics, watchEventLoop } from './observe/process-metrics.io.ts'
import { processUsage } from './observe/process-usage.io.ts'
import { inflater } from './partition/decoding/inflater.io.ts'
import { useFastCrc } from './runtime/fast-crc.io.ts'
import { memoryLimits } from './runtime/memory-limits.io.ts'
import { trimMemoryNear } from './runtime/trim-memory.io.ts'
import { setV8Flags, tuneForReplicas } from './runtime/v8-flags.io.ts'
import { createNodeDisk } from './storage/disk/disk.io.ts'
import { type Identity, readIdentitySync } from './storage/folder/identity.ts'
import { type DataLock, lockDataFolder } from './storage/folder/lock.io.ts'
import { planNode } from './storage/folder/plan.ts'
import { formatAddress, parseAddress } from './text/address.ts'

/**
 * The size of the blocks from which Node.js allocates small buffers. One buffer that stays in use keeps its whole block in
 * memory, so a node uses less than the default of 64 KiB.
 */
const bufferPoolBytes = 8 * 1024

/** Returns the real clock, timers and event loop. */
function hostOfNode(): Host {
  return {
    monotonicMs: () => Math.floor(performance.now()),
    wallMs: () => Date.now(),
    setTimer: (fire, delayMs) => setTimeout(fire, delayMs),
    clearTimer: (handle) => clearTimeout(handle as NodeJS.Timeout),
    nextTurn: (run) => {
      setImmediate(run)
    },
  }
}

/**
 * Returns cryptographic randomness, because nobody may guess the ids of the node's own transactions. A seeded generator
 * could be reconstructed from its other results, such as the partitions that it picks for records without a key.
 */
function randomOfNode(): Random {
  // `randomInt` takes only bounds below 2^48, and callers may pass any safe integer.
  const steps = 2 ** 47
  return { integer: (_purpose, bound) => Math.floor((randomInt(steps) / steps) * bound) }
}

/** Runs a node. Resolves with the exit code once it has stopped, and rejects if it cannot start. */
export async function runServer(
  given: ServerConfig,
  network: Network = networkOfNode(),
): Promise<number> {
  // Node.js would write its compile cache only on a clean exit, and V8 rejects code that was saved under other flags.
  flushCompileCache()
  const memory = { meter: new ProcessMemoryMeter(), shares: memoryShares(memoryLimits()) }
  setV8Flags(memory.meter, memory.shares.processBytes)
  trimMemoryNear(memory.shares.processBytes)
  Buffer.poolSize = bufferPoolBytes
  useFastCrc()
  const lock = await lockDataFolder(given.data)
  let connections: FabricConnections | undefined
  try {
    const identity = readIdentitySync(createNodeDisk(), given.data)
    const base = { node: identity.nodeId }
    const log = pinoLog({ base, level: given.logLevel })
    const auditLog = ['info', 'silent'].includes(given.logLevel) ? log : pinoLog({ base })
    if (lock.isIncomplete) log.warn('node.lock-incomplete', { data: given.data })
    const start = await recallLastStart(createNodeDisk(), given, log)
    const { config } = start
    const tls = await openTls(config, identity, log)
    const issuer = await connectToIssuer(config, log)
    connections = await connectToFabric(config, identity, log)
    const fabric = connections && fabricOptions(config, connections)
    return await new Promise<number>((resolve, reject) => {
      const process_ = new ServerProcess(start, { log, auditLog }, { tls, issuer }, memory, resolve)
      process_.start({ network, ...(fabric && { fabric }) }, identity.formatVersion, reject)
      process_.watchLock(lock)
    })
  } finally {
    await connections?.close()
    rmSync(join(given.data, 'pid'), { force: true })
    lock.release()
  }
}

/** Begins to fetch the issuer's keys if the node has an issuer. A node that has none loads none of that code. */
async function connectToIssuer(
  config: ServerConfig,
  log: EventLog,
): Promise<NodeIssuer | undefined> {
  if (config.oidcIssuer === undefined) return undefined
  const { openIssuer } = await import('./config/issuer.io.ts')
  const setTimer: Host['setTimer'] = (fire, delayMs) => setTimeout(fire, delayMs).unref()
  return openIssuer(config, { disk: createNodeDisk(), host: { ...hostOfNode(), setTimer }, log })
}

/** Opens the connections to NATS if the node uses a fabric. A node that does not loads none of their code. */
async function connectToFabric(
  config: ServerConfig,
  { nodeId }: Identity,
  log: EventLog,
): Promise<FabricConnections | undefined> {
  const { fabric: urls } = config
  if (urls === undefined) return undefined
  const { openFabricConnections } = await import('./fabric/fabric-connections.io.ts')
  return openFabricConnections({ ...config, urls, name: `quorate ${nodeId}` }, log)
}

function fabricOptions(config: ServerConfig, { buses, linkOf }: FabricConnections): FabricOptions {
  const { fabricName: name, fabricUser: user, listen } = config
  return { buses, linkOf, name, user, isDirectToo: listen !== undefined }
}

/** What the doors need to know about TLS. It is settled before any of them opens. */
interface NodeTls {
  readonly isStrict: boolean
  /** Returns the certificate for new connections. A strict node always has one. */
  readonly certificate: () => Certificate | undefined
}

async function openTls(
  config: ServerConfig,
  { plan, nodeId }: Identity,
  log: EventLog,
): Promise<NodeTls> {
  const planned = planNode(plan, nodeId)
  if (planned === undefined)
    throw new Error(`${nodeId} is not in the cluster plan of its data directory`)
  const host =
    config.advertise === undefined && config.listen !== undefined
      ? config.listen.host
      : parseAddress(config.advertise ?? planned.address).host
  const kafka = config.kafkaAdvertise ? parseAddress(config.kafkaAdvertise) : config.kafkaListen
  const files = await CertificateFiles.open(config, [host, kafka?.host ?? host], log)
  const isStrict = checkStrict(config, planned.address, files.current !== undefined)
  files.watch()
  return { isStrict, certificate: () => files.current }
}

interface ProcessMemory {
  readonly meter: ProcessMemoryMeter
  readonly shares: MemoryShares
}

/** How often a node checks that no other process has taken the lock of its data directory. */
const lockCheckMs = 1000

class ServerProcess {
  readonly #config: ServerConfig
  readonly #remember: RecalledStart['remember']
  readonly #log: EventLog
  readonly #auditLog: EventLog
  readonly #tls: NodeTls
  readonly #issuer: NodeIssuer | undefined
  readonly #memory: ProcessMemory
  readonly #exit: (code: number) => void
  readonly #usage = processUsage()
  #node: BrokerNode | undefined
  #http: HttpDoor | undefined
  #stopping = false

  constructor(
    { config, remember }: RecalledStart,
    logs: { readonly log: EventLog; readonly auditLog: EventLog },
    { tls, issuer }: { readonly tls: NodeTls; readonly issuer: NodeIssuer | undefined },
    memory: ProcessMemory,
    exit: (code: number) => void,
  ) {
    this.#config = config
    this.#remember = remember
    this.#log = logs.log
    this.#auditLog = logs.auditLog
    this.#tls = tls
    this.#issuer = issuer
    this.#memory = memory
    this.#exit = exit
  }

  start(
    networks: Pick<NodeEnvironment, 'network' | 'fabric'>,
    featureLevel: number,
    failed: (error: unknown) => void,
  ): void {
    const environment: NodeEnvironment = {
      disk: createNodeDisk(),
      ...networks,
      host: hostOfNode(),
      random: randomOfNode(),
      log: this.#log,
      auditLog: this.#auditLog,
      certificate: this.#tls.certificate,
      tokenVerifier: this.#issuer?.verifier,
      issuerKeys: this.#issuer?.keys,
      inflater,
      tuneForReplicas,
      levelRaised: this.#remember,
      hashPassword: (password, salt, done, { hash, iterations }) =>
        pbkdf2(
          password,
          Buffer.from(salt, 'hex'),
          iterations,
          hashBytes[hash],
          hash,
          (_error, salted) => done(salted),
        ),
      memoryBytes: () => process.memoryUsage.rss(),
      memoryMeter: this.#memory.meter,
      nonce: () => randomBytes(16).toString('hex'),
      // This has only 31 bits, because the incarnations of actors are added to it.
      session: (randomBytes(4).readUInt32LE(0) >>> 1) + 1,
      failed: (reason, code = 'QUORATE_INTERNAL') => this.#crash(reason, code),
    }
    process.on('uncaughtException', (error) => {
      try {
        this.#log.error('node.failed', { reason: error.message, code: 'QUORATE_INTERNAL', error })
      } finally {
        this.#crash(String(error.stack), 'QUORATE_INTERNAL')
      }
    })
    process.on('SIGTERM', () => this.#signalled('SIGTERM'))
    process.on('SIGINT', () => this.#signalled('SIGINT'))
    // SIGHUP means that the node's terminal has closed.
    process.on('SIGHUP', () => this.#signalled('SIGHUP'))
    if (process.connected) process.on('disconnect', () => this.#signalled('disconnect'))
    this.#openHttp((error) => {
      if (error === undefined)
        this.#startNode(environment, featureLevel, (reason) => this.#refuse(reason, failed))
      else failed(error)
    })
  }

  /** Ends the process if another one takes the data directory, because two writers would destroy its files. */
  watchLock(lock: Pick<DataLock, 'isTakenOver'>): void {
    const check = async (): Promise<void> => {
      if (!(await lock.isTakenOver())) return this.watchLock(lock)
      const reason = `another process has taken the lock of ${this.#config.data}; check whether another machine has mounted the same volume`
      this.#crash(reason, 'QUORATE_DATA_IN_USE')
    }
    setTimeout(() => void check(), lockCheckMs).unref()
  }

  /** Reports that the node cannot start. The HTTP door is closed first, or it would keep the process alive. */
  #refuse(reason: unknown, failed: (error: unknown) => void): void {
    this.#http?.close()
    failed(reason)
  }

  /** Opens the HTTP door before the node starts, so that health checks are answered from the beginning. */
  #openHttp(done: (error: QuorateError | undefined) => void): void {
    const { http } = this.#config
    if (http === undefined) {
      done(undefined)
      return
    }
    const starting = [{ name: 'node-started', ok: false }]
    const proxies = new BlockList()
    for (const { address, prefix, family } of this.#config.httpProxy)
      proxies.addSubnet(address, prefix, family)
    openHttpDoor(
      {
        address: formatAddress(http.host, http.port),
        log: this.#log,
        access: () => this.#node?.access,
        node: () => this.#node?.api,
        urls: this.#config.httpUrl,
        certificate: this.#tls.certificate,
        proxies,
        hasIssuer: this.#issuer !== undefined,
        signIn: this.#issuer?.signIn,
        sources: {
          live: () => [{ name: 'event-loop', ok: true }],
          started: () => this.#node?.started() ?? starting,
          ready: () => this.#node?.ready() ?? starting,
          nats: () => this.#natsPages(),
          metrics: () => ({
            contentType: metricsContentType,
            body: '',
            bodySteps: this.#node?.metrics.renderInSteps(),
          }),
        },
      },
      (error, door) => {
        this.#http = door
        done(error)
      },
    )
  }

  #natsPages(): NatsPages | undefined {
    const pages = this.#node?.natsPages()
    return pages && { ...pages, varz: () => ({ ...pages.varz(), ...this.#usage() }) }
  }

  #startNode(
    environment: NodeEnvironment,
    featureLevel: number,
    failed: (error: unknown) => void,
  ): void {
    const config = this.#config
    try {
      BrokerNode.start(environment, this.#nodeOptions(), (error, node) => {
        if (node === undefined) {
          failed(error)
          return
        }
        this.#node = node
        registerProcessMetrics(node.metrics, watchEventLoop())
        writeFileSync(join(config.data, 'pid'), `${process.pid}\n`)
        this.#remember(featureLevel)
        this.#log.info('node.started', {
          address: node.address,
          http: this.#http?.address,
          kafka: node.kafkaAddress,
          pid: process.pid,
        })
      })
    } catch (error) {
      failed(error)
    }
  }

  #nodeOptions(): NodeOptions {
    const config = this.#config
    const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs } = config
    const { scrubBytesPerSecond, scrubCycleMs, diskReserveBytes, levelMax } = config
    const httpAddress = this.#http?.address
    const memory = this.#memory.shares
    return {
      folder: config.data,
      isStrict: this.#tls.isStrict,
      bind: (planAddress) => {
        const { listen, advertise } = addressesOf(config, planAddress)
        return { listen: formatAddress(listen.host, listen.port), advertise }
      },
      kafka: config.kafkaListen && {
        listen: formatAddress(config.kafkaListen.host, config.kafkaListen.port),
        advertise: config.kafkaAdvertise,
      },
      peers: config.peers,
      ...(config.zone !== undefined && { zone: config.zone }),
      autoCreateTopics: config.autoCreateTopics,
      version,
      levelMax,
      timing: { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs },
      ...(config.isElectionTimeoutFixed && { mesh: { suspectAfterMs: 0 } }),
      storage: {
        scrubBytesPerSecond,
        scrubCycleMs,
        diskReserveBytes,
        cacheBytesMax: memory.cacheBytes,
        pendingBytesMax: memory.pendingBytes,
        unmovedBytesMax: memory.unmovedBytes,
      },
      memory,
      degrade: {
        ...(config.degradeDiskBytes !== undefined && { freeDiskBytes: config.degradeDiskBytes }),
        memoryBytes: config.degradeMemoryBytes ?? 0.8 * memory.processBytes,
        lagMs: config.degradeLagMs,
      },
      ...(httpAddress === undefined ? {} : { httpAddress }),
    }
  }

  #signalled(signal: string): void {
    if (this.#stopping || this.#node === undefined) {
      // Everything acknowledged is already on disk, so exiting here loses nothing.
      process.exit(this.#stopping ? 1 : 0)
    }
    this.#stopping = true
    this.#log.info('node.signal', { signal })
    this.#node.stop(() => {
      this.#http?.close()
      this.#log.info('node.stopped')
      this.#exit(0)
    })
  }

  #crash(reason: string, code: ErrorCode): void {
    try {
      this.#log.error('node.exit', { reason, code })
      process.stderr.write(`${code}: ${reason}\n`)
    } finally {
      process.exit(1)
    }
  }
}
