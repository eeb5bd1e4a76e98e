// Odd values of every option and argument, as people type them, with their right result. A row whose
// words are `accepted` reaches the cluster. The test fails for an option without a row.

export const accepted = 'only nats:// and tls:// are supported'

type Row = readonly [value: string, words: string]

/** What every command that has this option answers. */
export const everywhere: Readonly<Record<string, readonly Row[]>> = {
  '--server': [
    ['', '--server is empty'],
    ['::1', 'an IPv6 address needs brackets: nats://[::1]'],
    ['localhost:http', "expected something like 'nats://127.0.0.1:4222'"],
    ['http://localhost:8222', 'only nats:// and tls:// are supported'],
    ['nats://user:word@localhost', '--server must not contain credentials'],
  ],
  '--fabric': [
    ['', '--fabric is empty'],
    ['http://localhost:8222', 'is not the URL of a NATS server'],
    ['nats://user:word@localhost', '--fabric must not contain credentials'],
  ],
  '--fabric-creds': [
    ['', '--fabric-creds is empty'],
    ['no/such/file', 'no/such/file (ENOENT)'],
    ['TEXT', 'is neither a NATS credentials file nor the NKey seed of a user'],
  ],
  '--fabric-ca': [
    ['', '--fabric-ca is empty'],
    ['TEXT', 'holds no certificate in PEM format'],
  ],
  '--fabric-name': [
    ['', '--fabric-name is empty'],
    ['eu.west', '--fabric-name "eu.west" must have 1 to 64 letters'],
  ],
  '--credentials': [
    ['', '--credentials is empty'],
    ['no/such/file', 'no/such/file'],
    ['TEXT', 'is not a JSON object'],
    ['PLAN', 'is a cluster plan, which commands take with --plan'],
  ],
  '--plan': [
    ['', '--plan is empty'],
    ['no/such/file', 'no/such/file'],
    ['TEXT', 'the plan is not JSON'],
  ],
  '--data': [
    ['', '--data is empty'],
    ['NEW', 'give the data directory of one node of the cluster'],
  ],
  '--output': [
    ['', '--output is empty'],
    ['yaml', 'not yaml'],
    ['JSON', 'not JSON'],
  ],
}

const devData: readonly Row[] = [
  ['', '--data is empty'],
  ['NEW', 'quorate dev is not running in'],
  ['TEXT', 'quorate dev is not running in'],
]

/**
 * What is needed beside the value that is tried. `PLAN`: a plan file, `TEXT`: a file of text, `NEW`: a
 * folder that is not there.
 */
export const beside: Readonly<Record<string, readonly string[]>> = {
  'quorate dev': ['--data', 'NEW'],
  'quorate dev status': ['--data', 'NEW'],
  'quorate dev kill': ['n1', '--data', 'NEW'],
  'quorate dev freeze': ['n1', '--data', 'NEW'],
  'quorate dev isolate': ['n1', '--data', 'NEW'],
  'quorate dev heal': ['n1', '--data', 'NEW'],
  'quorate dev restart': ['n1', '--data', 'NEW'],
  'quorate topic create': ['orders'],
  'quorate topic alter': ['orders', '--retention', '1d'],
  'quorate topic describe': ['orders'],
  'quorate topic rm': ['orders', '--yes'],
  'quorate produce': ['orders', '--file', 'TEXT'],
  'quorate cancel': ['orders/0/h1-1'],
  'quorate delayed ls': ['orders'],
  'quorate consume': ['orders'],
  'quorate group describe': ['billing', '--inflight'],
  'quorate group reset': ['billing', 'orders', '--to', 'earliest'],
  'quorate group pause': ['billing'],
  'quorate group resume': ['billing'],
  'quorate group rm': ['billing', '--yes'],
  'quorate group stacks': ['billing'],
  'quorate group forward': ['billing', '--to', 'late', '--partition', '0', '--yes'],
  'quorate group park': ['billing', '--partition', '0', '--yes'],
  'quorate park ls': ['billing', '--partition', '0'],
  'quorate park replay': ['billing', '--partition', '0', '--yes'],
  'quorate park drop': ['billing', '--partition', '0', '--yes'],
  'quorate trace': ['orders', '0', '17'],
  'quorate txn ls': [],
  'quorate txn check': ['7f3a'],
  'quorate txn commit': ['7f3a', '--yes'],
  'quorate txn rollback': ['7f3a', '--yes'],
  'quorate dlq ls': ['billing'],
  'quorate dlq show': ['billing', 'orders/0/1'],
  'quorate dlq replay': ['billing', '--yes'],
  'quorate dlq rm': ['billing', '--id', 'orders/0/1', '--yes'],
  'quorate cluster add-node': ['n4', '--address', '10.0.0.4:4222', '--plan', 'PLAN'],
  'quorate cluster replace-node': ['n2', '--plan', 'PLAN'],
  'quorate cluster remove-node': ['n2'],
  'quorate cluster give-up-node': ['n2', '--yes'],
  'quorate cluster move-partition': ['orders', '0', '--replicas', 'n1,n2,n3'],
  'quorate cluster can-stop': ['n2'],
  'quorate cluster lock': ['--yes'],
  'quorate cluster rotate-secret': ['--plan', 'PLAN'],
  'quorate user add': ['ada'],
  'quorate user describe': ['ada'],
  'quorate user grant': ['ada', '--role', 'monitor'],
  'quorate user revoke': ['ada', '--role', 'monitor'],
  'quorate user rotate': ['ada'],
  'quorate user rm': ['ada', '--yes'],
  'quorate acl explain': ['ada', 'produce', 'orders'],
  'quorate storage dump': ['TEXT'],
  'quorate storage verify': ['TEXT'],
  'quorate cert issue': ['--plan', 'PLAN', '--data', 'NEW'],
  'quorate cert trust': ['TEXT', 'TEXT'],
  'quorate server start': ['--data', 'TEXT'],
  'quorate chaos replay': ['7', '--trace'],
  'quorate chaos shrink': ['7'],
  'quorate chaos report': ['TEXT'],
  'quorate chaos check': ['TEXT'],
}

const topicName: readonly Row[] = [
  ['', 'a topic name must have 1 to 200 characters from A-Z a-z 0-9 . _ -'],
  ['my topic', '"my topic"; a topic name must have 1 to 200 characters from'],
  ['größe', 'without a leading, trailing or double dot'],
  ['a..b', 'without a leading, trailing or double dot'],
]
const groupName: readonly Row[] = [
  ['', 'the argument <group> is empty'],
  ['a.b', '"a.b" is not a valid group name; use 1 to 64 characters from A-Z a-z 0-9 _ -'],
]
const missingFile: Row = ['no/such/file', 'no/such/file']
const partition: readonly Row[] = [
  ['-1', 'a whole number from 0 to 1023, not -1'],
  ['1,2', 'not 1,2'],
  ['0x1', 'not 0x1'],
  ['1024', 'not 1024'],
]
const count: readonly Row[] = [
  ['0', 'not 0'],
  ['1.5', 'not 1.5'],
  ['1e3', 'not 1e3'],
  ['ten', 'not ten'],
]
const size: readonly Row[] = [
  ['10GB', 'not 10GB; use a whole number and one of TiB, GiB, MiB, KiB, B'],
  ['1.5GiB', 'not 1.5GiB'],
  ['-1', 'not -1'],
]
const duration: readonly Row[] = [
  ['7', 'not 7; use a whole number and one of d, h, m, s, ms'],
  ['1w', 'not 1w'],
  ['-1h', 'not -1h'],
]
const address: readonly Row[] = [
  ['10.0.0.4', '10.0.0.4'],
  ['10.0.0.4:0', 'needs a port other than 0'],
  ['::1:4222', '::1:4222'],
]
const kind: readonly Row[] = [['storage', '--kind must be one of sim']]
const node: readonly Row[] = [['', 'the argument <node> is empty']]
const folder: readonly Row[] = [
  ['', 'the argument <dir> is empty'],
  ['no/such/folder', 'no/such/folder'],
]

/** `$'M\xfcller'`, as it comes from the shell. */
const notUtf8 = (flag: string, value = 'M\ufffdller'): Row => [value, `${flag} is not UTF-8`]

const moment: readonly Row[] = [
  ['yesterday', 'an age such as -1h or a time'],
  ['1h', 'not 1h'],
  ['2026-02-30', '2026-02-30 is not a valid date or time'],
  ['-90m', accepted],
  ['2026-12-18T09:00:00Z', accepted],
]
const selectors: Readonly<Record<string, readonly Row[]>> = {
  group: groupName,
  '--topic': [['', '--topic is empty']],
  '--partition': partition,
  '--offsets': [
    ['', '--offsets is empty'],
    ['200-100', 'of at least 200, not 100'],
    ['1,2', 'such as 17, 100-200 or 100-, not 1,2'],
    ['1..5', accepted],
    ['100-', accepted],
  ],
  '--id': [['orders/0/17', accepted]],
  '--since': moment,
  '--until': moment,
  '--key': [notUtf8('--key'), ['Müller', accepted], ['', accepted]],
  '--header': [
    ['region', 'NAME=VALUE, not region'],
    ['=eu', 'not =eu'],
    ['region=e=u', accepted],
  ],
}
const intake: Readonly<Record<string, readonly Row[]>> = {
  '--importance': [['HIGH', 'low, normal or high, not HIGH']],
  '--max-backlog': [...count, ['unlimited', accepted]],
  '--when-full': [['wait', 'refuse or slow, not wait']],
}

const userName: readonly Row[] = [
  ['', 'the argument <user> is empty'],
  ['ada l', '"ada l" is not a valid user name; use 1 to 64 characters from'],
  ['$owner', 'not a valid user name'],
  ['ada@example.org', accepted],
]
const topicGrant: readonly Row[] = [
  ['', 'is not a topic name, a pattern, or a prefix that ends in *'],
  ['orders,invoices', '"orders,invoices" is not a topic name'],
  ['$dlq.billing', 'is not a topic name'],
  ['app-*', accepted],
  ['logs.>', accepted],
]
const groupGrant: readonly Row[] = [
  ['a.b', '"a.b" is not a group name, or a prefix that ends in *'],
  ['*', accepted],
]
const subjectGrant: readonly Row[] = [
  ['a b', '"a b" is not a subject'],
  ['$Q.>', 'grant rights on topics instead'],
  ['events.*', accepted],
]
const rights: Readonly<Record<string, readonly Row[]>> = {
  '--role': [['root', '--role must be metrics, monitor, operator or admin, not root']],
  '--produce': topicGrant,
  '--consume': topicGrant,
  '--manage': topicGrant,
  '--group': groupGrant,
  '--manage-group': groupGrant,
  '--publish': subjectGrant,
  '--subscribe': subjectGrant,
}
const credential: Readonly<Record<string, readonly Row[]>> = {
  '--nkey': [
    ['', '--nkey is empty'],
    ['UABC', '--nkey is not a public user NKey'],
    ['SUABC', '--nkey was given a seed'],
  ],
  '--out': [
    ['', '--out is empty'],
    ['TEXT', 'is never overwritten'],
    ['NEW', accepted],
  ],
}

function ofEach(
  commands: readonly string[],
  rows: Readonly<Record<string, readonly Row[]>>,
): Record<string, readonly Row[]> {
  const named = (command: string) =>
    Object.entries(rows).map(([name, each]) => [`quorate ${command} ${name}`, each])
  return Object.fromEntries(commands.flatMap(named))
}

export const oddInput: Readonly<Record<string, readonly Row[]>> = {
  ...ofEach(['group forward', 'group park', 'park ls', 'park replay', 'park drop'], selectors),
  ...ofEach(['group forward', 'group park'], { '--attempts': count }),
  ...ofEach(['topic create', 'topic alter'], intake),
  ...ofEach(['park ls', 'group describe'], { '--limit': count }),
  ...ofEach(['user add', 'user describe', 'user grant', 'user revoke'], { user: userName }),
  ...ofEach(['user rotate', 'user rm', 'acl explain'], { user: userName }),
  ...ofEach(['user add', 'user grant', 'user revoke'], rights),
  ...ofEach(['user add', 'user rotate'], credential),
  'quorate acl explain right': [
    ['write', 'not write'],
    ['admin', 'the role admin applies to the whole cluster'],
    ['manage-group', accepted],
  ],
  'quorate acl explain resource': [
    ['', 'the argument <resource> is empty'],
    ['$dlq.billing', accepted],
  ],
  'quorate group forward --to': [['', '--to is empty']],
  'quorate park replay --rate': [
    ['200', 'such as 200/s, 600/m or 50/h, not 200'],
    ['0/s', 'not 0/s'],
    ['600/m', accepted],
  ],
  'quorate server start --degrade-disk-bytes': [['10GB', 'is not a whole number; allowed: 0 to']],
  'quorate server start --degrade-memory-bytes': [['80%', 'is not a whole number; allowed: 0 to']],
  'quorate server start --degrade-lag-ms': [['-1', 'is not a whole number; allowed: 0 to']],
  'quorate group stacks group': groupName,
  'quorate group describe --sort': [['oldest', 'not oldest']],
  'quorate doctor name': [['', 'the argument <name> is empty']],
  'quorate trace --limit': [['5', '--limit needs --key']],
  'quorate trace topic': topicName,
  'quorate trace partition': partition,
  'quorate trace offset': [
    ['1.5', 'not 1.5'],
    ['last', 'not last'],
  ],
  'quorate trace --key': [['k', 'name the record by TOPIC PARTITION OFFSET']],
  'quorate trace --idempotency-key': [['k', 'name the record by TOPIC PARTITION OFFSET']],
  'quorate trace --timer': [
    ['', '--timer is empty'],
    ['cart-17', 'or by --timer'],
  ],
  'quorate cluster degrade off': [['on', 'degrade takes --below normal, --below high, or off']],
  'quorate cluster degrade --below': [
    ['low', 'not low'],
    ['off', accepted],
  ],
  'quorate dev --nodes': [['2', '--nodes must be 1, 3 or 5, not 2']],
  'quorate dev --data': [['', '--data is empty']],
  'quorate dev --port': [
    ['70000', '--port must be a whole number'],
    ['http', 'not http'],
  ],
  'quorate dev --http-port': [['-1', 'not -1']],
  'quorate dev --console-port': [['65536', 'not 65536']],
  'quorate dev status --data': devData,
  'quorate dev kill node': [['', 'the argument <node> is empty']],
  'quorate dev kill --data': devData,
  'quorate dev freeze node': [['', 'the argument <node> is empty']],
  'quorate dev freeze --data': devData,
  'quorate dev isolate node': [['', 'the argument <node> is empty']],
  'quorate dev isolate --data': devData,
  'quorate dev heal node': [['', 'the argument <node> is empty']],
  'quorate dev heal --data': devData,
  'quorate dev restart node': [['', 'the argument <node> is empty']],
  'quorate dev restart --data': devData,
  'quorate server format --new-plan': [['plan.json', 'give --new-plan with --nodes']],
  'quorate server format --nodes': [['n1,n2', 'give --new-plan with --nodes']],
  'quorate server format --zones': [['a,b,c', 'give --new-plan with --nodes']],
  'quorate server format --plan': [['plan.json', 'or --plan with --node and --data']],
  'quorate server format --node': [['n1', 'or --plan with --node and --data']],
  'quorate server format --data': [['', '--data is empty']],
  'quorate server format --backup': [['backups', 'give --new-plan with --nodes']],
  'quorate server format --backup-id': [['1', 'give --backup-id with --new-plan and --backup']],
  'quorate server format --tls-name': [['a.example', 'or --plan with --node and --data']],
  'quorate cert authority --plan': [missingFile, ['TEXT', 'the plan is not JSON']],
  'quorate cert issue --plan': [missingFile, ['PLAN', 'has no certificate authority']],
  'quorate cert issue --data': [['', '--data is empty']],
  'quorate cert trust ca-file': [missingFile, ['TEXT', 'is not PEM'], ['PLAN', 'is JSON']],
  'quorate cert trust credentials-file': [['', 'the argument <credentials-file> is empty']],
  'quorate cert issue --tls-name': [
    ['broker.example:4222', 'without a scheme or a port'],
    ['tls://broker.example', 'without a scheme or a port'],
    ['10.0.0.0/24', 'not "10.0.0.0/24"'],
    ['10.0.1', 'not "10.0.1"'],
    ['a,,b', 'not ""'],
  ],
  'quorate server start --tls-cert': [['', '--tls-cert is empty']],
  'quorate server start --tls-key': [
    ['key.pem', '--tls-key needs --tls-cert'],
    ['LS0tLS1CRUdJTiBQUklW', "takes a file's path, not its content"],
  ],
  'quorate server start --http-proxy': [
    ['proxy.example', 'is not an IP address or a CIDR range'],
    ['10.0.0.9:80', 'is not an IP address or a CIDR range'],
    ['10.0.0.0/33', 'is not an IP address or a CIDR range'],
    ['10.0.0.0/', 'is not an IP address or a CIDR range'],
  ],
  'quorate server start --http-url': [
    ['quorate.example', 'is not the http or https URL of one host'],
    ['https://*.example', 'is not the http or https URL of one host'],
    ['https://ada:secret@quorate.example', 'a URL with a login is not'],
  ],
  'quorate server start --fabric': [
    ['', 'an empty text is not the URL of a NATS server'],
    ['http://nats.example', 'http://nats.example is not the URL of a NATS server'],
    ['nats://ada:secret@nats.example', '--fabric must not contain credentials'],
  ],
  'quorate server start --fabric-creds': [['node.creds', 'needs --fabric']],
  'quorate server start --fabric-ca': [['ca.pem', 'needs --fabric']],
  'quorate server start --fabric-name': [['a.b', 'a.b is not a valid name']],
  'quorate server start --zone': [['eu west', 'eu west is not a valid name']],
  'quorate server start --fabric-user': [['a b', 'a b is not a user name']],
  'quorate server start --data': [['', '--data is empty']],
  'quorate server start --listen': [['4222', '4222']],
  'quorate server start --advertise': [['a b:1', 'a b:1']],
  'quorate server start --http': [['8222', '8222']],
  'quorate server start --peer': [['n2', 'n2']],
  'quorate server start --log-level': [['loud', 'allowed: info, warn, error, silent']],
  'quorate server start --level-max': [
    ['', '--level-max is empty'],
    ['9', 'is too large; allowed: 1 to'],
  ],
  'quorate server start --heartbeat-ms': [
    ['fast', 'is not a whole number; allowed: 10 to 10000'],
    ['5', ': 5 is too small; allowed: 10 to 10000'],
  ],
  'quorate server start --election-timeout-min-ms': [['0', '0']],
  'quorate server start --election-timeout-max-ms': [['1s', 'allowed: 50 to 120000']],
  'quorate server start --scrub-bytes-per-second': [['4MiB', 'allowed: 65536 to 1073741824']],
  'quorate server start --scrub-cycle-ms': [['1d', 'allowed: 1000 to 1209600000 (14 days)']],
  'quorate server start --disk-reserve-bytes': [['-1', 'is not a whole number; allowed: 0']],
  'quorate topic create topic': topicName,
  'quorate topic create --partitions': [
    ...count,
    ['--replicas', 'has no value: --replicas follows'],
  ],
  'quorate topic create --replicas': [...count, ['6', 'from 1 to 5, not 6']],
  'quorate topic create --retention': [...duration, ['unlimited', accepted]],
  'quorate topic create --retention-bytes': [...size, ['unlimited', accepted]],
  'quorate topic create --segment-bytes': [...size, ['unlimited', 'not unlimited']],
  'quorate topic create --segment-time': duration,
  'quorate topic create --idempotency-window': duration,
  'quorate topic create --unsettled': [['drop', 'keep or expire, not drop']],
  'quorate topic alter topic': topicName,
  'quorate topic alter --partitions': [['12', 'is fixed when a topic is created']],
  'quorate topic alter --replicas': [...count, ['6', 'from 1 to 5, not 6']],
  'quorate topic alter --retention': [...duration, ['unlimited', accepted]],
  'quorate topic alter --retention-bytes': [...size, ['unlimited', accepted]],
  'quorate topic alter --segment-bytes': size,
  'quorate topic alter --segment-time': duration,
  'quorate topic alter --idempotency-window': duration,
  'quorate topic alter --unsettled': [
    ['drop', 'keep or expire, not drop'],
    ['expire', accepted],
  ],
  'quorate topic describe topic': topicName,
  'quorate topic rm topic': topicName,
  'quorate produce topic': topicName,
  'quorate produce --file': [
    ['', '--file is empty'],
    ['.', 'it is a directory'],
    ['no/such/file', 'no such file'],
  ],
  'quorate produce --from-line': [...count.filter(([value]) => value !== '1e3'), ['-1', 'not -1']],
  'quorate produce --input': [['json', '--input must be raw or jsonl, not json']],
  'quorate produce --key': [
    ['', accepted],
    ['--file', 'has no value: --file follows it'],
    notUtf8('--key'),
  ],
  'quorate produce --key-separator': [
    ['', '--key-separator is empty'],
    notUtf8('--key-separator'),
    ['\n', 'one or more characters other than a newline'],
  ],
  'quorate produce --key-field': [['', accepted], notUtf8('--key-field')],
  'quorate produce --header': [
    ['trace:a', '--header must be NAME=VALUE, not trace:a'],
    ['trace=', accepted],
    ['trace=größe', accepted],
    notUtf8('--header', 'trace=M\ufffdller'),
    notUtf8('--header', 'M\ufffdller=a'),
  ],
  'quorate produce --partition': partition,
  'quorate produce --delay': [...duration, ['0s', accepted], ['2026-12-18T09:00:00Z', accepted]],
  'quorate produce --idempotency-key': [
    ['', '--idempotency-key is empty'],
    notUtf8('--idempotency-key'),
  ],
  'quorate produce --ttl': [...duration, ['0s', '--ttl is 0']],
  'quorate produce --timer': [
    ['', '--timer is empty'],
    notUtf8('--timer'),
    ['cart 17/größe', '--timer needs --delay, or --cron or --every'],
  ],
  'quorate produce --cron': [
    ['', '--cron is empty'],
    ['30 2 * * *', '--cron needs --timer'],
  ],
  'quorate produce --every': [
    ['', '--every is empty'],
    ['10s', '--every needs --timer'],
  ],
  'quorate produce --time-zone': [
    ['', '--time-zone is empty'],
    ['Europe/Berlin', '--time-zone needs --cron'],
  ],
  'quorate cancel --topic': [
    ['', '--topic is empty'],
    ['orders', 'either by its id, or by --topic TOPIC --timer NAME'],
  ],
  'quorate cancel --timer': [
    ['', '--timer is empty'],
    ['cart-17', 'either by its id, or by --topic TOPIC --timer NAME'],
  ],
  'quorate delayed ls --timer': [
    ['', '--timer is empty'],
    notUtf8('--timer'),
    ['cart 17/größe', accepted],
  ],
  'quorate cancel id': [
    ['', 'the argument <id> is empty'],
    ['orders/0/h1-1', accepted],
  ],
  'quorate delayed ls topic': topicName,
  'quorate delayed ls --id': [
    ['', '--id is empty'],
    ['orders/0/h1-1', accepted],
  ],
  'quorate delayed ls --limit': [['0', 'from 1 to 100000, not 0']],
  'quorate consume topic': [...topicName, ['logs.*', accepted], ['logs*', 'a pattern must be']],
  'quorate consume --key': [['', accepted], notUtf8('--key')],
  'quorate consume --from': [
    ['latest', 'finds nothing without --follow'],
    ['now', '--from must be earliest, latest, an offset'],
    ['17', 'for the last 17 of each partition: --from -17'],
    ['-1w', 'not 1w'],
    ['-0', '--from -0 selects no records'],
    ['2026-02-30', '2026-02-30 is not a valid date or time'],
    ['18.12.2026', '2026-12-18T09:00:00Z'],
    ['-1h', accepted],
    ['-10', accepted],
  ],
  'quorate consume --partition': partition,
  'quorate consume --group': [['', '--group is empty'], ...groupName.slice(1)],
  'quorate consume --max': count,
  'quorate consume --key-separator': [['', '--key-separator is empty'], notUtf8('--key-separator')],
  'quorate group describe group': groupName,
  'quorate group reset group': groupName,
  'quorate group pause group': groupName,
  'quorate group resume group': groupName,
  'quorate group rm group': groupName,
  'quorate txn check id': [['orders/3/17', '4 to 32 hex digits']],
  'quorate txn commit id': [['7f', '4 to 32 hex digits']],
  'quorate txn rollback id': [['0x7f3a', '4 to 32 hex digits']],
  'quorate dlq ls group': groupName,
  'quorate group reset topic': topicName,
  'quorate group reset --to': [
    ['now', '--to must be earliest, latest, an offset'],
    ['17', 'an offset in --to needs --partition'],
    ['-10', 'not -10'],
    ['2026-02-30', '--to: 2026-02-30 is not a valid date or time'],
    ['-1h', accepted],
  ],
  'quorate group reset --partition': partition,
  'quorate group reset --order-by': [['offset', 'key, partition or none, not offset']],
  'quorate dlq ls --topic': [['', '--topic is empty']],
  'quorate dlq ls --key': [['', accepted], notUtf8('--key')],
  'quorate dlq ls --error': [['', '--error is empty']],
  'quorate dlq ls --id': [['orders/3/17', accepted]],
  'quorate dlq ls --limit': [['0', 'from 1 to 100000, not 0']],
  'quorate dlq show group': groupName,
  'quorate dlq show id': [
    ['17', 'the id must be TOPIC/PARTITION/OFFSET'],
    ['orders/3/17', accepted],
  ],
  'quorate dlq replay group': groupName,
  'quorate dlq replay --topic': [['', '--topic is empty']],
  'quorate dlq replay --key': [['', accepted], notUtf8('--key')],
  'quorate dlq replay --error': [['', '--error is empty']],
  'quorate dlq replay --id': [['orders/3/17', accepted]],
  'quorate dlq rm group': groupName,
  'quorate dlq rm --topic': [['', '--topic is empty']],
  'quorate dlq rm --key': [['', accepted], notUtf8('--key')],
  'quorate dlq rm --error': [['', '--error is empty']],
  'quorate dlq rm --id': [['orders/3/17', accepted]],
  'quorate cluster add-node node': [...node, ['n 4', 'n 4']],
  'quorate cluster add-node --address': address,
  'quorate cluster add-node --plan': [missingFile],
  'quorate cluster replace-node node': [...node, ['n9', 'n9 is not in']],
  'quorate cluster replace-node --address': address,
  'quorate cluster replace-node --plan': [missingFile],
  'quorate cluster remove-node node': node,
  'quorate cluster remove-node --timeout': duration,
  'quorate cluster remove-node --plan': [missingFile],
  'quorate cluster rotate-secret --plan': [missingFile],
  'quorate cluster give-up-node node': node,
  'quorate cluster move-partition topic': topicName,
  'quorate cluster move-partition partition': partition,
  'quorate cluster move-partition --timeout': duration,
  'quorate cluster move-partition --replicas': [
    ['n1,,n2', '--replicas takes node ids separated by commas'],
    ['n1 n2', '--replicas takes node ids separated by commas'],
  ],
  'quorate cluster rebalance --timeout': duration,
  'quorate cluster can-stop node': [['', 'is empty']],
  'quorate cluster can-stop --zone': [
    ['', '--zone is empty'],
    ['a', 'give either a node, such as n2, or --zone'],
  ],
  'quorate storage dump dir': folder,
  'quorate storage dump --topic': [['', '--topic is empty']],
  'quorate storage dump --partition': [...partition, ['0', '--partition needs --topic']],
  'quorate storage verify dir': folder,
  'quorate chaos sim --kind': kind,
  'quorate chaos sim --seeds': count,
  'quorate chaos sim --minutes': count,
  'quorate chaos sim --first-seed': [['-1', 'not -1']],
  'quorate chaos sim --workers': count,
  'quorate chaos sim --report': [['TEXT', 'not JSON']],
  'quorate chaos replay plan': [
    ['', 'the argument <plan> is empty'],
    ['no/such/file', 'there is no file no/such/file'],
    ['TEXT', 'text is not JSON: '],
  ],
  'quorate chaos replay --kind': kind,
  'quorate chaos replay --only': [['all', 'all']],
  'quorate chaos replay --node': [['', '--node is empty']],
  'quorate chaos replay --from': [['1s', '1s']],
  'quorate chaos replay --to': [['-1', '-1']],
  'quorate chaos replay --history': [['', '--history is empty']],
  'quorate chaos replay --report': [['out.txt', '--report must end in .html, not out.txt']],
  'quorate chaos shrink plan': [['no/such/file', 'there is no file no/such/file']],
  'quorate chaos shrink --kind': kind,
  'quorate chaos shrink --minutes': count,
  'quorate chaos shrink --out': [['', '--out is empty']],
  'quorate chaos report file': [
    ['no/such/file', 'there is no file no/such/file'],
    ['TEXT', 'not JSON'],
  ],
  'quorate chaos report --verify': count,
  'quorate chaos run --nodes': [['1', '1']],
  'quorate chaos run --minutes': count,
  'quorate chaos run --rate': [['-5', '-5']],
  'quorate chaos run --faults': [['fire', 'not fire']],
  'quorate chaos run --nats-server': [
    ['/nowhere/nats-server', 'not /nowhere/nats-server'],
    ['', '--nats-server is empty'],
  ],
  'quorate chaos run --seed': [['x', 'not x']],
  'quorate chaos run --plan': [missingFile],
  'quorate chaos run --report': [
    ['out.txt', '--report must end in .html, not out.txt'],
    ['/dev/null/out.html', '--report /dev/null/out.html cannot be written'],
  ],
  'quorate chaos run --history': [['', '--history is empty']],
  'quorate chaos check history': [missingFile, ['TEXT', 'line 1']],
  'quorate completion shell': [['fish', 'the shell must be bash or zsh, not fish']],
}
