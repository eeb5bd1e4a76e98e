// Follows docs/operating/kubernetes.md with the commands of the Helm chart's containers, as real processes.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { waitUntil } from 'quorate/laboratory'
import { expect, test } from 'vitest'
import { commandsInNotes } from '../../support/kubernetes/chart.ts'
import { KubernetesReplay } from '../../support/kubernetes/replay.ts'
import { needs } from '../../support/needs.ts'
import { blocks } from '../../support/page-blocks.ts'
import { testFolder } from '../../support/small-servers.ts'

test('a cluster is installed, repaired, scaled, backed up and restored as the page on Kubernetes says', {
  ...needs('helm', 'network', 'mount', 'curl'),
  timeout: 300_000,
}, async () => {
  const folder = testFolder('kubernetes')
  const replay = await KubernetesReplay.open(folder)
  const read = (file: string) => readFileSync(join(folder, file), 'utf8')
  const [values = '', ...others] = blocks('docs/operating/kubernetes.md')
  const left = others.filter((block) => !block.includes('await connect('))
  /** Pastes the next blocks of the page, up to the first that contains `words`. */
  const followTo = async (words: string) => {
    const count = left.findIndex((block) => block.includes(words)) + 1
    expect(count, words).toBeGreaterThan(0)
    for (const block of left.splice(0, count)) await replay.paste(block)
  }
  /** Runs a client in a pod, which reaches the cluster through its service. */
  const asClient = (release: string, line: string) => {
    const server = `--server tls://${release}.default.svc:4222 --credentials /tmp/ada.json`
    return replay.runJob([
      'sh',
      '-c',
      `printf %s "$0" > /tmp/ada.json; ${line} ${server}`,
      read('ada.json'),
    ])
  }

  writeFileSync(join(folder, 'values.yaml'), values)
  await followTo('create secret generic broker-backup')
  await replay.paste('quorate topic create orders --partitions 1')
  await asClient('broker', 'echo hello | quorate produce orders')

  await followTo('kubectl delete pod')
  const emptied = replay.pods.get('broker-1')!
  await waitUntil('the new pod waits', () => emptied.output.includes('replace-node'))
  expect(emptied.runningContainer).toBe('format')
  expect(readdirSync(emptied.place.volumes['data']!)).toEqual([])
  const otherPlan = emptied.exec('format', ['sh', '/scripts/format'], '< ada.json')
  await expect(otherPlan).rejects.toThrow('has no node at broker-1.broker-nodes.default.svc:4222')

  await followTo('cluster rebalance')
  const { nodes, locked } = JSON.parse(await replay.paste('quorate cluster status -o json'))
  expect(locked).toBe(true)
  expect(nodes).toMatchObject(
    [0, 1, 2, 0].map((zone) => ({ ready: true, zone: `zone-${zone}`, tls: { strict: true } })),
  )

  await followTo('first-backup')
  // Nothing that a pod can mount holds the key of the authority.
  const key = JSON.parse(read('plan.json')).authority.key.split('\n')[2]
  const search = `grep -rlF --exclude='wal-*' --exclude-dir=compile-cache -e '${key}' plan.json volumes`
  expect(await replay.paste(search)).toBe('plan.json\n')

  await followTo('create secret generic restored-backup')
  expect(left).toEqual([])
  expect(await asClient('restored', 'quorate consume orders --from earliest --max 1')).toContain(
    'hello',
  )
  expect(readdirSync(replay.pods.get('restored-0')!.place.volumes['data']!)).toEqual(['node'])
  expect(await replay.runJob()).toMatch(/^created .*is intact/s)
})

test(
  'the commands that Helm prints create a cluster of a size that no cluster plan can have',
  needs('helm', 'network', 'mount', 'curl'),
  async () => {
    const folder = testFolder('kubernetes')
    const replay = await KubernetesReplay.open(folder)
    const values = { image: 'example.com/quorate:1', nodes: 2, zones: ['a', 'b'] }
    writeFileSync(join(folder, 'values.yaml'), JSON.stringify(values))
    await replay.paste('helm install broker deploy/helm/quorate -f values.yaml')
    await replay.paste(commandsInNotes(values).join('\n'))
    await replay.paste('kubectl rollout status statefulset/broker')
    const status = 'quorate cluster status --plan plan.json --server 127.0.0.1:4222 -o json'
    expect(JSON.parse(await replay.paste(status)).nodes).toMatchObject([
      { up: true, zone: 'a' },
      { up: true, zone: 'b' },
    ])
  },
)
