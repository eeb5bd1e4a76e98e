// Runs the classes of `kafka-acls.sh` and `kafka-configs.sh` against a secure node, and logs in as the users that they
// create. Each command starts a JVM, so the full tier runs only the first test.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { quorate } from 'quorate/laboratory'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { isLongTier } from '../../../../scripts/testing/tier.ts'
import { runKafkaTool, shortRunOptions } from '../../../src/kafka/apache-kafka.ts'
import { LoginCluster } from '../../../src/process/login-cluster.ts'
import { brokersOf } from '../../support/kafka/admin.ts'
import { kcat } from '../../support/kafka/kcat.ts'
import { has, needs } from '../../support/needs.ts'

const options = { ...needs('kafka', 'kafka-clients'), timeout: 600_000 }

let site: LoginCluster
let settingsFile: string

beforeAll(async () => {
  if (!has('kafka')) return
  site = await LoginCluster.start({ kafka: true })
  const out = join(site.cluster.folder, 'root.json')
  await site.addUser('root', '--role', 'admin', '--out', out)
  const { password } = JSON.parse(readFileSync(out, 'utf8'))
  settingsFile = join(site.cluster.folder, 'admin.properties')
  const settings = [
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${site.caFile}`,
    'sasl.mechanism=PLAIN',
    `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="root" password="${password}";`,
  ]
  writeFileSync(settingsFile, settings.join('\n'))
  await site.command('topic', 'create', 'orders', '--partitions', '1')
}, 240_000)
afterAll(() => site?.stop())

async function run(tool: string, command: string) {
  const target = ['--bootstrap-server', brokersOf(site.cluster), '--command-config', settingsFile]
  const javaOptions = [
    ...shortRunOptions,
    '-Dlog4j.provider=org.apache.logging.log4j.simple.internal.SimpleProvider',
  ]
  const { exitCode, stdout, stderr } = await runKafkaTool(
    tool,
    [...target, ...command.split(' ')],
    javaOptions,
  )
  return { exitCode, output: stdout + stderr }
}

async function succeed(tool: string, command: string): Promise<string> {
  const { exitCode, output } = await run(tool, command)
  expect(exitCode, output).toBe(0)
  return output
}

const acls = (command: string) => succeed('AclCommand', command)
const configs = (command: string) => succeed('ConfigCommand', `--entity-type users ${command}`)

/** Returns each ACL in the output as its principal, operation, resource type, name and pattern type. */
function aclsIn(output: string): string[] {
  return output
    .split('ResourcePattern(')
    .flatMap((part) => {
      const [, ...resource] = /^resourceType=(\w+), name=(\S+), patternType=(\w+)/.exec(part) ?? []
      const entries = part.matchAll(
        /principal=User:(\S+), host=\*, operation=(\w+), permissionType=ALLOW/g,
      )
      return Array.from(entries, ([, user, operation]) => [user, operation, ...resource].join(' '))
    })
    .sort()
}

function kcatWith(settings: readonly string[], args: string, input?: string[]): Promise<string[]> {
  const flags = [`ssl.ca.location=${site.caFile}`, ...settings].flatMap((each) => ['-X', each])
  return kcat(brokersOf(site.cluster), [...flags, ...args.split(' ')], input)
}

const sasl = (mechanism: string, user: string, password: string) => [
  'security.protocol=SASL_SSL',
  `sasl.mechanism=${mechanism}`,
  `sasl.username=${user}`,
  `sasl.password=${password}`,
]

test(
  'a producer from kafka-acls.sh and kafka-configs.sh can log in, send, and not read',
  options,
  async () => {
    await acls('--add --allow-principal User:shop --producer --idempotent --topic orders')
    await configs(
      '--entity-name shop --alter --add-config SCRAM-SHA-512=[iterations=8192,password=secret]',
    )
    for (const mechanism of ['SCRAM-SHA-512', 'PLAIN'])
      await kcatWith(sasl(mechanism, 'shop', 'secret'), '-P -t orders', [mechanism])
    await expect(kcatWith(sasl('PLAIN', 'shop', 'secret'), '-C -e -t orders')).rejects.toThrow(
      /authorization failed/i,
    )
    const authorization = `Basic ${btoa('shop:secret')}`
    const url = `http://${site.cluster.nodes[0]!.http}/api/v1/users?name=shop`
    const { users } = (await (await fetch(url, { headers: { authorization } })).json()) as {
      users: { grants: object[] }[]
    }
    expect(new Set(users[0]!.grants.map((grant) => Object.values(grant).join(' ')))).toEqual(
      new Set([
        'produce orders',
        'acl DESCRIBE topic orders',
        'acl CREATE topic orders',
        'acl IDEMPOTENT_WRITE cluster',
      ]),
    )
  },
)

if (isLongTier) {
  test('kafka-acls.sh adds, lists and removes ACLs', options, async () => {
    const add = '--add --allow-principal User:app'
    await acls(
      `${add} --producer --topic app. --transactional-id app- --resource-pattern-type prefixed`,
    )
    await acls(`${add} --consumer --topic * --group billing`)
    await acls(`${add} --operation All --topic app.log`)
    const prefixed = ['CREATE', 'DESCRIBE', 'WRITE'].map(
      (each) => `app ${each} TOPIC app. PREFIXED`,
    )
    const onTopic = [
      ...prefixed,
      'app ALL TOPIC app.log LITERAL',
      'app DESCRIBE TOPIC * LITERAL',
      'app READ TOPIC * LITERAL',
    ]
    const others = [
      'app DESCRIBE TRANSACTIONAL_ID app- PREFIXED',
      'app READ GROUP billing LITERAL',
      'app WRITE TRANSACTIONAL_ID app- PREFIXED',
    ]
    expect(aclsIn(await acls('--list --principal User:app'))).toEqual(
      [...onTopic, ...others].sort(),
    )
    const matching = '--topic app.log --resource-pattern-type match'
    expect(aclsIn(await acls(`--list ${matching}`))).toEqual(onTopic.sort())
    await acls(`--remove --force ${matching}`)
    expect(aclsIn(await acls('--list --principal User:app'))).toEqual(others)
    const denied = await run(
      'AclCommand',
      '--add --deny-principal User:app --operation Read --topic orders',
    )
    expect(denied).toEqual({
      exitCode: 1,
      output: expect.stringContaining('DENY is not supported'),
    })
  })

  test(
    'an ACL for a subject lets that certificate in, and quorate explains and revokes it',
    options,
    async () => {
      const { certFile, keyFile } = await site.certificates.issue({ subject: 'O=Acme, CN=till' })
      await acls('--add --allow-principal User:CN=till,O=Acme --producer --topic orders')
      const tls = [
        'security.protocol=SSL',
        `ssl.certificate.location=${certFile}`,
        `ssl.key.location=${keyFile}`,
      ]
      await kcatWith(tls, '-P -t orders', ['by certificate'])
      const [name = ''] = /till-[0-9a-f]{8}/.exec(await site.command('user', 'ls')) ?? []
      const explained = await quorate([
        'acl',
        'explain',
        name,
        'manage',
        'orders',
        '--plan',
        site.cluster.planFile,
      ])
      expect(explained).toMatchObject({
        exitCode: 1,
        stderr: expect.stringContaining("through --acl 'CREATE topic orders'"),
      })
      await site.command(
        'user',
        'revoke',
        name,
        '--acl',
        'CREATE topic orders',
        '--produce',
        'orders',
      )
      expect(aclsIn(await acls('--list --topic orders'))).toContain(
        'CN=till,O=Acme DESCRIBE TOPIC orders LITERAL',
      )
      await expect(kcatWith(tls, '-P -t orders', ['refused'])).rejects.toThrow(
        /authorization failed/i,
      )
    },
  )

  test('kafka-configs.sh sets, describes and deletes credentials and quotas', options, async () => {
    const alter = '--entity-name ada --alter'
    await configs(`${alter} --add-config SCRAM-SHA-256=[password=one],SCRAM-SHA-512=[password=one]`)
    await configs(
      `${alter} --add-config producer_byte_rate=1048576,consumer_byte_rate=9223372036854775807`,
    )
    await configs('--entity-default --alter --add-config consumer_byte_rate=2097152')
    for (const mechanism of ['SCRAM-SHA-256', 'SCRAM-SHA-512'])
      await kcatWith(sasl(mechanism, 'ada', 'one'), '-L')
    const described = await configs('--describe')
    expect(described).toMatch(
      /'ada' are .*SCRAM-SHA-256=iterations=4096, SCRAM-SHA-512=iterations=4096/,
    )
    expect(described).toMatch(/'ada' are .*producer_byte_rate=1048576/)
    expect(described).toMatch(/default user-principal are consumer_byte_rate=2097152/)
    await configs(`${alter} --delete-config SCRAM-SHA-256,SCRAM-SHA-512`)
    await configs(`${alter} --delete-config producer_byte_rate,consumer_byte_rate`)
    expect(await site.command('user', 'ls')).not.toContain('ada')
    const refused = await run(
      'ConfigCommand',
      '--entity-type clients --entity-name app --alter --add-config producer_byte_rate=2048',
    )
    expect(refused).toEqual({
      exitCode: 1,
      output: expect.stringContaining('"client-id" is not supported'),
    })
  })
}
