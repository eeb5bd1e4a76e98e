// Installs the wheel of the Python client outside the checkout, and runs its tests against a locked cluster with TLS.
import { join } from 'node:path'
import { connect, type Topic, topic, withTombstones } from '@quorate/client'
import { PlannedCluster, quorate, runCommand } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { ClientCertificates } from '../../../src/process/client-certificates.ts'
import { pythonCommand, pythonPackage } from '../../../src/process/python.ts'
import { TestIssuer } from '../../../src/process/test-issuer.ts'
import { needs } from '../../support/needs.ts'
import { testFolder } from '../../support/small-servers.ts'

const timeoutMs = 420_000
const rights = '--produce app-* --consume app-* --group app-*'
const quotas = '--produce-rate 100KiB/s --consume-rate 100KiB/s --max-connections 3'

async function succeeds(command: ReturnType<typeof runCommand>): Promise<void> {
  const { exitCode, stdout, stderr } = await command
  expect(exitCode, stdout + stderr).toBe(0)
}

async function startLocked(cluster: PlannedCluster): Promise<void> {
  const run = (line: string, ...more: string[]): Promise<void> =>
    succeeds(
      quorate([...line.split(' '), ...more, '--plan', cluster.planFile], {
        folder: cluster.folder,
      }),
    )
  await run('cert authority')
  await Promise.all(cluster.nodes.map(({ data }) => run('cert issue --data', data)))
  for (const node of cluster.nodes) node.start()
  for (const node of cluster.nodes) await cluster.ready(node)
  await Promise.all([
    run('user add admin --role admin --token --out admin.json'),
    run(`user add app ${rights} --out app.json`),
    run(`user add service ${rights} --oidc team=apps`),
    run(`user add mesh ${rights} --certificate CN=client`),
    run(`user add slow ${rights} ${quotas} --out slow.json`),
  ])
  await run('cluster lock --yes')
}

/** Returns the nodes' flags and the variables that test_logins.py needs. */
async function startLogins() {
  const issuer = await TestIssuer.start()
  onTestFinished(() => issuer.stop())
  const claims = { team: 'apps' }
  const { clientId, clientSecret } = issuer.addClient('service', { claims })
  issuer.addClient('brief', { claims, lifetimeSeconds: 3 })
  issuer.addClient('stranger')
  const signer = await ClientCertificates.create(testFolder('certificates'))
  const [good, expired] = [await signer.issue(), await signer.issue({ flaw: 'expired' })]
  const flags = [`--oidc-issuer=${issuer.url}`, `--oidc-audience=${issuer.audience}`]
  const variables = {
    TOKEN_URL: issuer.tokenEndpoint,
    CLIENT_ID: clientId,
    CLIENT_SECRET: clientSecret,
    EXPIRED_TOKEN: issuer.sign('service', { ...claims, iat: 1000, exp: 2000 }),
    TEST_CERTIFICATES: JSON.stringify({ good, expired }),
  }
  return { flags: [...flags, `--client-ca=${signer.caFile}`], variables }
}

/** test_send.py expects these values, and sends them back. */
const values = {
  json: [{ name: 'Zoë 🛒', list: [1, 2.5, null] }, '\ud83d', null],
  text: ['\ufeffgröße\n', '', '"'.repeat(900_000)],
  bytes: [Uint8Array.of(255, 0), new Uint8Array(), new Uint8Array(900_000).fill(255)],
}
const topics: Record<keyof typeof values, Topic<unknown>> = {
  json: topic('app-json'),
  text: topic('app-text', { codec: 'text' }) as Topic<unknown>,
  bytes: topic('app-bytes', { codec: 'bytes' }) as Topic<unknown>,
}
const codecs = ['json', 'text', 'bytes'] as const

test('the Python client passes its tests, and exchanges values with the Node.js client', {
  ...needs('python'),
  timeout: timeoutMs + 60_000,
}, async () => {
  const { flags, variables } = await startLogins()
  const cluster = await PlannedCluster.format({ arguments: ['--auto-create-topics', ...flags] })
  onTestFinished(() => cluster.stop())
  const { folder, nodes } = cluster
  const environment = {
    ...variables,
    PYTHONPATH: join(folder, 'packages'),
    PYTHONDONTWRITEBYTECODE: '1',
    QUORATE_HTTP_NODES: nodes.map(({ http }) => `https://${http}`).join(','),
    QUORATE_SERVER: cluster.servers.join(','),
    QUORATE_CREDENTIALS: join(folder, 'app.json'),
  }
  const install = '-m pip install --no-index --no-deps --no-build-isolation --target packages'
  await Promise.all([
    startLocked(cluster),
    succeeds(
      runCommand(pythonCommand, [...install.split(' '), pythonPackage], { folder, timeoutMs }),
    ),
  ])

  await using client = await connect(cluster.servers, { credentials: join(folder, 'admin.json') })
  await using producer = client.producer()
  for (const codec of codecs) {
    await client.admin.createTopic(`app-${codec}`, { partitions: 1 })
    const shared = withTombstones(topics[codec])
    for (const value of values[codec])
      await producer.send(shared, value, { key: 'clé', headers: { by: 'Zoë' } })
  }

  const pytest = [
    '-m',
    'pytest',
    '-p',
    'no:cacheprovider',
    '--tb=short',
    join(pythonPackage, 'tests'),
  ]
  const withPid = { ...environment, FIRST_NODE_PID: String(cluster.node('n1').pid) }
  await succeeds(runCommand(pythonCommand, pytest, { folder, timeoutMs, environment: withPid }))

  for (const codec of codecs) {
    const stored: unknown[] = []
    const raw = withTombstones(topic(`app-${codec}`, { codec: 'bytes' }))
    for await (const { key, headers, value } of client.stream(raw, { from: 'earliest' })) {
      if (stored.push([key, headers, value && Buffer.from(value).toString('base64')]) === 6) break
    }
    expect(stored.slice(3), codec).toEqual(stored.slice(0, 3))
  }
})
