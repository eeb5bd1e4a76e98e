// The table of the options of `quorate server start`. It is separate from the parser in config.ts,
// so that help and client commands need not load the parser. The table in docs/reference/config.md
// is generated from it.
import { firstLevel, latestLevel } from '../limits/level.ts'
import { zoneRule } from '../text/zone-name.ts'

export const logLevels = ['info', 'warn', 'error', 'silent'] as const
export type LogLevel = (typeof logLevels)[number]

export interface OptionRow {
  /** The key under which the command line's parser stores the flag. */
  readonly name: string
  readonly flag: string
  readonly variable: string
  readonly unit: string
  readonly default: string
  readonly range: string
  /** Constraints and notes on how this option interacts with others. It may be empty. */
  readonly relation: string
  readonly about: string
}

export const optionTable: readonly OptionRow[] = [
  {
    name: 'data',
    flag: '--data DIR',
    variable: 'QUORATE_DATA',
    unit: 'path',
    default: 'none, required',
    range: 'a directory formatted with quorate server format',
    relation: 'only one process can use a directory at a time',
    about: "data directory, which holds this node's log, its identity and the cluster secret",
  },
  {
    name: 'listen',
    flag: '--listen HOST:PORT',
    variable: 'QUORATE_LISTEN',
    unit: 'address',
    default:
      "that of the last start, or else this node's address in the cluster plan; with --fabric, no port is opened",
    range: 'port 0 to 65535, 0 picks a free one',
    relation: 'any host other than loopback needs a certificate or --insecure',
    about: 'address on which this node accepts clients and other nodes',
  },
  {
    name: 'advertise',
    flag: '--advertise HOST:PORT',
    variable: 'QUORATE_ADVERTISE',
    unit: 'address',
    default:
      'the address of --listen, or else that of the last start or the one in the cluster plan',
    range: 'port 1 to 65535',
    relation: 'must be given when --listen names all interfaces (0.0.0.0 or [::])',
    about: 'address that clients and other nodes should use to reach this node',
  },
  {
    name: 'http',
    flag: '--http HOST:PORT',
    variable: 'QUORATE_HTTP',
    unit: 'address',
    default: 'that of the last start, or else 127.0.0.1:8222',
    range: 'port 0 to 65535, 0 picks a free one; off disables HTTP',
    relation: 'any host other than loopback needs a certificate or --insecure',
    about: 'address that serves the console, the HTTP API, health checks and metrics',
  },
  {
    name: 'kafkaListen',
    flag: '--kafka-listen HOST:PORT',
    variable: 'QUORATE_KAFKA_LISTEN',
    unit: 'address',
    default: 'none',
    range: 'port 0 to 65535, 0 picks a free one',
    relation:
      'give it to every node or to none; any host other than loopback needs a certificate or --insecure',
    about: 'address on which this node accepts Kafka clients',
  },
  {
    name: 'kafkaAdvertise',
    flag: '--kafka-advertise HOST:PORT',
    variable: 'QUORATE_KAFKA_ADVERTISE',
    unit: 'address',
    default: 'the address of --kafka-listen',
    range: 'port 1 to 65535',
    relation: 'must be given when --kafka-listen names all interfaces (0.0.0.0 or [::])',
    about: 'address that Kafka clients should use to reach this node',
  },
  {
    name: 'peer',
    flag: '--peer ID=HOST:PORT',
    variable: 'QUORATE_PEER',
    unit: 'node id and address',
    default: 'none',
    range: 'once per node id; the variable takes a comma-separated list',
    relation: 'overrides the address in the cluster plan and in the metadata',
    about: 'reach another node at this address, for example through a proxy',
  },
  {
    name: 'zone',
    flag: '--zone NAME',
    variable: 'QUORATE_ZONE',
    unit: 'name',
    default: "that of the last start, or else this node's zone in the cluster plan, if it has one",
    range: zoneRule,
    relation:
      'the value - forgets the zone of the last start; existing partitions move only with quorate cluster rebalance',
    about:
      'rack, site or availability zone of this node; the replicas of a partition are placed in different zones',
  },
  {
    name: 'autoCreateTopics',
    flag: '--auto-create-topics',
    variable: 'QUORATE_AUTO_CREATE_TOPICS',
    unit: 'true or false',
    default: 'false',
    range: 'true, false',
    relation: '',
    about: 'create a missing topic when a client sends to it or a group joins it by name',
  },
  {
    name: 'insecure',
    flag: '--insecure',
    variable: 'QUORATE_INSECURE',
    unit: 'true or false',
    default: 'false',
    range: 'true, false',
    relation:
      'without it, a node that listens beyond loopback or uses a fabric needs a certificate, and requires TLS and a login from every client',
    about:
      'allow connections without TLS beyond loopback; unless the cluster is locked, anyone who can reach the node can then read and write all data',
  },
  {
    name: 'tlsCert',
    flag: '--tls-cert FILE',
    variable: 'QUORATE_TLS_CERT',
    unit: 'path',
    default: 'tls.pem in the data directory, if it exists',
    range: 'a PEM file',
    relation: 'the node checks the file for changes every 10 s',
    about: "this node's TLS certificate, with any intermediate certificates",
  },
  {
    name: 'tlsKey',
    flag: '--tls-key FILE',
    variable: 'QUORATE_TLS_KEY',
    unit: 'path',
    default: 'the file of --tls-cert',
    range: 'a PEM file that is not encrypted',
    relation: 'needs --tls-cert; the node checks the file for changes every 10 s',
    about: 'private key of the TLS certificate',
  },
  {
    name: 'httpProxy',
    flag: '--http-proxy ADDRESS',
    variable: 'QUORATE_HTTP_PROXY',
    unit: 'IP address or CIDR range',
    default: 'none',
    range:
      'such as 10.0.0.9 or 10.0.0.0/24; can be repeated, and the variable takes a comma-separated list',
    relation: 'X-Forwarded-For and X-Forwarded-Proto are believed only from these addresses',
    about: 'address of a reverse proxy that may send credentials to the HTTP port without TLS',
  },
  {
    name: 'httpUrl',
    flag: '--http-url URL',
    variable: 'QUORATE_HTTP_URL',
    unit: 'URL',
    default: 'none',
    range:
      'such as https://quorate.example.com; can be repeated, and the variable takes a comma-separated list',
    relation: 'IP addresses, localhost and the advertised host need no entry',
    about: 'URL under which clients reach the console and the HTTP API',
  },
  {
    name: 'fabric',
    flag: '--fabric URL',
    variable: 'QUORATE_FABRIC',
    unit: 'URL',
    default: 'none',
    range:
      'one URL or a comma-separated list, where tls:// instead of nats:// requires TLS; can be repeated',
    relation:
      'needs a certificate or --insecure; with --listen too, the node dials other nodes directly first',
    about: 'NATS server through which clients and other nodes reach this node',
  },
  {
    name: 'fabricCreds',
    flag: '--fabric-creds FILE',
    variable: 'QUORATE_FABRIC_CREDS',
    unit: 'path',
    default: 'none',
    range: 'a NATS credentials file, or a file with an NKey seed',
    relation:
      'needs --fabric; the file is read again for each connection; a password or a token goes into the URL in QUORATE_FABRIC instead',
    about: 'credentials with which this node logs in to the NATS server',
  },
  {
    name: 'fabricCa',
    flag: '--fabric-ca FILE',
    variable: 'QUORATE_FABRIC_CA',
    unit: 'path',
    default: 'the authorities that Node.js trusts',
    range: 'a PEM file',
    relation: 'needs --fabric; the node then requires TLS from the NATS server',
    about: "authority that has signed the NATS server's certificate",
  },
  {
    name: 'fabricCert',
    flag: '--fabric-cert FILE',
    variable: 'QUORATE_FABRIC_CERT',
    unit: 'path',
    default: 'none',
    range: 'a PEM file',
    relation:
      'needs --fabric; the node then requires TLS from the NATS server; the file is read again for each connection',
    about: 'client certificate for a NATS server that has verify or verify_and_map',
  },
  {
    name: 'fabricKey',
    flag: '--fabric-key FILE',
    variable: 'QUORATE_FABRIC_KEY',
    unit: 'path',
    default: 'the file of --fabric-cert',
    range: 'a PEM file with a key that is not encrypted',
    relation: 'needs --fabric-cert',
    about: 'private key of the client certificate for the NATS server',
  },
  {
    name: 'fabricTlsFirst',
    flag: '--fabric-tls-first',
    variable: 'QUORATE_FABRIC_TLS_FIRST',
    unit: 'true or false',
    default: 'false',
    range: 'true, false',
    relation: 'needs --fabric; every NATS server must then have handshake_first',
    about: "begin with TLS instead of waiting for the NATS server's greeting",
  },
  {
    name: 'fabricName',
    flag: '--fabric-name NAME',
    variable: 'QUORATE_FABRIC_NAME',
    unit: 'name',
    default: 'none',
    range: '1 to 64 letters, digits, _ or -',
    relation: 'needs --fabric; must be the same for all nodes and clients of the cluster',
    about:
      "makes the cluster's subjects begin with $Q-NAME instead of $Q, so that several clusters can share a NATS account",
  },
  {
    name: 'fabricUser',
    flag: '--fabric-user NAME',
    variable: 'QUORATE_FABRIC_USER',
    unit: 'user name',
    default: 'none',
    range: 'a user of the cluster who is not an admin',
    relation: 'needs --fabric; without it, a node that requires a login serves no such requests',
    about: 'user as whom the requests of stock NATS clients on the fabric run',
  },
  {
    name: 'logLevel',
    flag: '--log-level LEVEL',
    variable: 'QUORATE_LOG_LEVEL',
    unit: 'level',
    default: 'info',
    range: logLevels.join(', '),
    relation: '',
    about: 'lowest severity that is logged',
  },
  {
    name: 'levelMax',
    flag: '--level-max N',
    variable: 'QUORATE_LEVEL_MAX',
    unit: 'level',
    default: `${latestLevel}, the latest`,
    range: `${firstLevel} to ${latestLevel}`,
    relation:
      'setting it on one node holds back the whole cluster; it cannot be below the feature level already reached',
    about:
      'highest feature level that the cluster may reach; set it during an upgrade to keep a rollback possible',
  },
  {
    name: 'heartbeatMs',
    flag: '--heartbeat-ms N',
    variable: 'QUORATE_HEARTBEAT_MS',
    unit: 'ms',
    default: '100',
    range: '10 to 10000',
    relation: 'must be the same on all nodes, and at most a third of --election-timeout-min-ms',
    about: "interval between a leader's heartbeats",
  },
  {
    name: 'electionTimeoutMinMs',
    flag: '--election-timeout-min-ms N',
    variable: 'QUORATE_ELECTION_TIMEOUT_MIN_MS',
    unit: 'ms',
    default: '600',
    range: '50 to 60000',
    relation: 'at least 3 × --heartbeat-ms',
    about:
      'minimum time without contact with a leader before a replica starts an election; unless you set an election timeout on every node, a leader whose whole node falls silent during writes is replaced sooner',
  },
  {
    name: 'electionTimeoutMaxMs',
    flag: '--election-timeout-max-ms N',
    variable: 'QUORATE_ELECTION_TIMEOUT_MAX_MS',
    unit: 'ms',
    default: '900',
    range: '50 to 120000',
    relation: 'greater than --election-timeout-min-ms',
    about:
      'maximum time before a replica starts an election; each timeout is random between the minimum and this',
  },
  {
    name: 'scrubBytesPerSecond',
    flag: '--scrub-bytes-per-second N',
    variable: 'QUORATE_SCRUB_BYTES_PER_SECOND',
    unit: 'bytes/s',
    default: '4194304 (4 MiB/s)',
    range: '65536 to 1073741824',
    relation:
      'all data is read once per --scrub-cycle-ms if this rate allows it; 4 MiB/s covers 4.6 TiB in 14 days',
    about: 'maximum rate of the scrub, which rereads stored data in the background to find damage',
  },
  {
    name: 'scrubCycleMs',
    flag: '--scrub-cycle-ms N',
    variable: 'QUORATE_SCRUB_CYCLE_MS',
    unit: 'ms',
    default: '86400000 (a day)',
    range: '1000 to 1209600000 (14 days)',
    relation: 'a cycle takes longer if --scrub-bytes-per-second is too low for it',
    about:
      'interval between scrubs of all stored data; the first begins within a minute of the start',
  },
  {
    name: 'diskReserveBytes',
    flag: '--disk-reserve-bytes N',
    variable: 'QUORATE_DISK_RESERVE_BYTES',
    unit: 'bytes',
    default: '268435456 (256 MiB)',
    range: '0 to 1099511627776, 0 disables the reserve',
    relation: 'records are accepted again once 1.25 times this much is free',
    about: 'refuse new records when the free disk space falls below this',
  },
  {
    name: 'degradeDiskBytes',
    flag: '--degrade-disk-bytes N',
    variable: 'QUORATE_DEGRADE_DISK_BYTES',
    unit: 'bytes',
    default: '4 × --disk-reserve-bytes',
    range: '0 to 1099511627776, 0 disables this limit',
    relation:
      'below half of this, topics of normal importance are refused too, if any topic has high importance',
    about:
      "the cluster refuses sends to topics of low importance when this node's free disk space falls below this",
  },
  {
    name: 'degradeMemoryBytes',
    flag: '--degrade-memory-bytes N',
    variable: 'QUORATE_DEGRADE_MEMORY_BYTES',
    unit: 'bytes',
    default: '80 % of the memory of the machine or container',
    range: '0 to 1099511627776, 0 disables this limit',
    relation:
      'at 12.5 % above this, topics of normal importance are refused too, if any topic has high importance',
    about:
      "the cluster refuses sends to topics of low importance when this node's resident memory exceeds this",
  },
  {
    name: 'degradeLagMs',
    flag: '--degrade-lag-ms N',
    variable: 'QUORATE_DEGRADE_LAG_MS',
    unit: 'ms',
    default: '60000',
    range: '0 to 86400000, 0 disables this limit',
    relation: 'checked every 5 s; groups that are stalled, or whose records fail, do not count',
    about:
      'the cluster refuses sends to topics of low importance when a group has not kept up with a topic of high importance for this long',
  },
]
