// Follows docs/operating/kubernetes.md on a real Kubernetes cluster of one machine, with the image of the Dockerfile.
import { resolve } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { s3Environment, s3Programs } from '../../../src/process/s3-server.ts'
import { ContainerHost } from '../../support/containers/host.ts'
import { needs } from '../../support/needs.ts'
import { blocks, Runbook } from '../../support/page-blocks.ts'

const page = 'docs/operating/kubernetes.md'
const [pageValues = '', ...allBlocks] = blocks(page)
/** The blocks before those that need a bucket. */
const pageBlocks = allBlocks.slice(0, allBlocks.indexOf(blocks(page, 'Back up continuously')[0]!))
const image = /^image: (.*)/m.exec(pageValues)![1]
const nextImage = `${image}-next`
const backups = '/var/lib/backups'

/**
 * The page's values, adapted to a small machine without NFS. The schedule keeps a second backup from starting during
 * the test. The pods get their zone label here, because Kubernetes sets it only from version 1.35 on.
 */
const values = `${pageValues.replace(/nfs: .*/, `hostPath: {path: ${backups}}`)}  schedule: 0 0 29 2 *
resources: {requests: {cpu: 100m}}
podLabels: {topology.kubernetes.io/zone: zone-a}
`

let host: ContainerHost

/** Returns a function that pastes lines into one operator's terminal, and returns the output of the last line. */
function terminal(): (lines: string) => Promise<string> {
  const settings: string[] = []
  return async (lines) => {
    let output = ''
    for (const line of lines.replaceAll(/\\\n\s*/g, '').match(/\S.*/g)!) {
      if (/^(?:export|cd|set -a;) /.test(line)) settings.push(line)
      else output = await host.succeed([...settings, withWaits(line)].join('\n'))
    }
    return output
  }
}

/** Adds the waiting that a person does before or after a command. */
function withWaits(line: string): string {
  if (line.startsWith('kubectl port-forward ')) {
    return `${line.replace(/&$/, '&>/var/log/forward.log &')}
      echo $! >/run/forward.pid
      until ss -Hltn sport 4222 | grep -q .; do kill -0 $!; sleep 0.2; done`
  }
  const [, pod] = /^kubectl .* (\S+-\d)\b.* -c format/.exec(line) ?? []
  const [namespace = ''] = / -n \S+/.exec(line) ?? []
  const wait = pod === undefined ? '' : untilWaitingForFormat(`${pod}${namespace}`)
  return `${wait}\n${line.replaceAll(' /backups/', ` ${backups}/`)}`
}

const untilWaitingForFormat = (pod: string): string =>
  `kubectl wait pod/${pod} --for=create --timeout=5m >&2
  kubectl wait pod/${pod} --for=jsonpath={.status.initContainerStatuses[0].started}=true --timeout=5m >&2`

/** Runs a shell command in the client's pod, which reaches a release through its service. */
function asClient(release: string, command: string): Promise<string> {
  const variables = `QUORATE_SERVER=tls://${release}.default.svc:4222 QUORATE_CREDENTIALS=/tmp/ada.json`
  return host.succeed(`kubectl exec client -- env ${variables} sh -ec '${command}'`)
}

function untilHealthy(): Promise<void> {
  const check = () => asClient('broker', 'quorate cluster status --check')
  return expect.poll(check, { timeout: 300_000, interval: 2000 }).toBeTruthy()
}

/** Sends SIGKILL to the node of a pod, and waits until Kubernetes has started it again. */
async function killNode(pod: string): Promise<void> {
  const status = '.status.containerStatuses[0]'
  await host.succeed(`
    container=$(kubectl get pod/${pod} -o jsonpath={${status}.containerID})
    ctr --namespace k8s.io tasks kill --signal KILL $(basename $container)
    kubectl wait pod/${pod} --for=jsonpath={${status}.restartCount}=1 --timeout=5m`)
}

/** Sends numbers to the topic `orders` while `disturb` runs. Fails unless the cluster acknowledges all of them. */
async function whileSending(disturb: () => Promise<void>): Promise<void> {
  const numbers = 'until [ -e /tmp/stop ]; do echo $((n += 1)); sleep 0.2; done'
  await Promise.all([
    asClient('broker', `${numbers} | tee /tmp/sent | quorate produce orders`),
    disturb().finally(() => asClient('broker', 'touch /tmp/stop')),
  ])
}

async function expectEachSentRecordOnce(release: string): Promise<void> {
  const sent = await asClient(release, 'cat /tmp/sent')
  expect(sent.split('\n').length).toBeGreaterThan(50)
  expect(await asClient(release, 'quorate consume orders | sort -n')).toBe(sent)
}

/** Removes what an earlier test has left, and starts an S3 server that pods reach at the machine's address. */
async function startOverWithBucket(): Promise<void> {
  const login = { accessKeyId: 'test', secretAccessKey: 'test-secret' }
  const settings = Object.entries(s3Environment('http://10.0.0.1:9000', login))
  host.write('bucket.env', settings.map(([name, value]) => `${name}=${value}\n`).join(''))
  await host.succeed(`
    helm uninstall restored --ignore-not-found
    kubectl delete job,pod,pvc,secret --all
    rm -f plan.json ca.pem ada.json backup.json
    while ss -Hltn sport 4222 | grep -q .; do kill $(cat /run/forward.pid) || true; sleep 0.2; done
    mkdir -p /var/lib/bucket/acme
    ${s3Programs}/rclone serve s3 /var/lib/bucket --addr 10.0.0.1:9000 --auth-key test,test-secret &>/var/log/bucket.log &`)
}

function untilLogged(command: string, words: string): Promise<void> {
  return expect
    .poll(() => host.succeed(command), { timeout: 300_000, interval: 2000 })
    .toContain(words)
}

describe('the Helm chart on Kubernetes', needs('containers', 'helm', 'mount', 's3-servers'), () => {
  beforeAll(async () => {
    host = await ContainerHost.open()
    await host.succeed(`
      podman build --tag ${image} --tag ${nextImage} .
      podman save --multi-image-archive --output /var/tmp/quorate.tar ${image} ${nextImage}
      install -d -o 1000 ${backups}`)
    await host.succeed(
      `sh ${resolve(import.meta.dirname, '../../support/containers/kubernetes.sh')}`,
    )
  }, 1_800_000)
  afterAll(() => host?.close(), 600_000)

  test('the commands that Helm prints create a cluster of a size that no cluster plan can have', async () => {
    const paste = terminal()
    host.write('values.yaml', values)
    const notes = await paste(`
      mkdir small
      cd small
      helm install pair ../deploy/helm/quorate -n small --create-namespace -f ../values.yaml --set 'nodes=2,zones={a,b}'`)
    await paste(notes.match(/(?<=^ {2})\S.*/gm)!.join('\n'))
    const status = await paste(`
      kubectl rollout status -n small statefulset/pair
      quorate cluster status --plan plan.json --server 127.0.0.1:4222 -o json`)
    await paste('kill $(cat /run/forward.pid); kubectl delete namespace small')
    expect(JSON.parse(status).nodes).toMatchObject([
      { up: true, zone: 'a' },
      { up: true, zone: 'b' },
    ])
  })

  test('a cluster is installed, repaired, scaled, upgraded and restored as the page says, and loses no record', async () => {
    const paste = terminal()
    const left = pageBlocks.filter((block) => !block.includes('await connect('))
    /** Pastes the next blocks of the page, up to the first that contains `words`. */
    const followTo = async (words: string) => {
      const count = left.findIndex((block) => block.includes(words)) + 1
      expect(count, words).toBeGreaterThan(0)
      await paste(left.splice(0, count).join(''))
    }

    host.write('values.yaml', values)
    await followTo('create secret generic broker-backup')
    await paste(`
      quorate topic create orders --partitions 3
      kubectl run client --image ${image} --command -- sleep infinity
      kubectl wait pod/client --for=condition=ready --timeout=5m
      kubectl cp ada.json client:/tmp`)

    await whileSending(async () => {
      await followTo('kubectl delete pod')
      const inEmptiedPod = 'kubectl exec -i broker-1 -c format --'
      expect(await paste(`${inEmptiedPod} ls -A /data`)).toBe('')
      expect(await paste('kubectl logs broker-1 -c format')).toContain('replace-node')
      expect((await host.run(`${inEmptiedPod} sh /scripts/format < ada.json`)).stderr).toContain(
        'has no node at broker-1.broker-nodes.default.svc:4222',
      )
      await followTo('replace-node')
      await untilHealthy()

      await followTo('cluster rebalance')
      expect(JSON.parse(await paste('quorate cluster status -o json'))).toMatchObject({
        locked: true,
        nodes: Array(4).fill({ ready: true, zone: 'zone-a', tls: { strict: true } }),
      })
      await followTo('remove-node')

      await killNode('broker-2')
      await untilHealthy()

      host.write('values.yaml', values.replace(image!, nextImage))
      await followTo('helm upgrade')
      const images =
        'kubectl get pod broker-0 broker-1 broker-2 -o jsonpath={..containers[0].image}'
      expect((await paste(images)).split(' ')).toEqual([nextImage, nextImage, nextImage])
    })
    await expectEachSentRecordOnce('broker')
    // No pod has waited in vain before it stopped, not even that of the removed node.
    expect(await paste('kubectl get events')).not.toContain('FailedPreStopHook')

    await followTo('first-backup')
    // Neither Kubernetes nor any volume holds the key of the authority.
    const key = JSON.parse(await paste('cat plan.json')).authority.key.split('\n')[2]
    const places = `/var/lib/volumes /var/lib/kubelet /var/lib/kubernetes ${backups}`
    const search = `grep -rlF --devices=skip --exclude='wal-*' -e '${key}' plan.json ${places}`
    expect(await paste(search)).toBe('plan.json\n')

    await followTo('create secret generic restored-backup')
    expect(left).toEqual([])
    await paste('kubectl cp ada.json client:/tmp')
    await expectEachSentRecordOnce('restored')
    expect(await paste('kubectl exec restored-0 -- ls /data')).toBe('node\n')
    const log = await paste(`
      kubectl create job second-backup --from=cronjob/restored-backup
      kubectl wait --for=condition=complete job/second-backup --timeout=5m
      kubectl logs job/second-backup`)
    expect(log).toMatch(/^created .*is intact/ms)
  })

  test('the continuous backup stores a last point, and a standby takes over from its volumes with every record', async () => {
    const paste = terminal()
    await startOverWithBucket()
    host.write('values.yaml', values)
    await paste(blocks(page, 'Install').slice(1).join(''))
    await paste(`
      quorate topic create orders --partitions 3
      kubectl run client --image ${image} --command -- sleep infinity
      kubectl wait pod/client --for=condition=ready --timeout=5m
      kubectl cp ada.json client:/tmp`)

    const backUp = new Runbook(page, 'Back up continuously')
    const standby = new Runbook(page, 'Keep a standby')
    const revision = 'kubectl get statefulset/broker -o jsonpath={.status.updateRevision}'
    const revisionBefore = await paste(revision)
    await whileSending(async () => {
      await paste(backUp.next('create secret'))
      host.write('values.yaml', values + backUp.next('journal:'))
      await paste(backUp.last('helm upgrade'))
      await untilLogged('kubectl logs deployment/broker-journal', 'the newest restore point is')
      await paste(standby.next('helm install'))
      await untilLogged(withWaits(standby.last('kubectl logs').trim()), 'prepared 3 partitions')
      await untilLogged(withWaits('kubectl logs second-1 -c format'), 'prepared 3 partitions')
      // Kubernetes starts a standby again that has failed. The standby is the first child of the container's script.
      const status = '.status.initContainerStatuses[0]'
      await host.succeed(`
        kubectl exec second-1 -c format -- sh -c 'kill -KILL $(cut -d " " -f 1 /proc/1/task/1/children)'
        kubectl wait pod/second-1 --for=jsonpath={${status}.restartCount}=1 --timeout=5m`)
      await untilLogged('kubectl logs second-1 -c format', 'prepared 3 partitions')
    })
    expect(await paste(revision)).toBe(revisionBefore)

    const stopped = await host.succeed(`
      kubectl logs --follow deployment/broker-journal >/var/log/journal.log &
      until [ -s /var/log/journal.log ]; do sleep 0.2; done
      kubectl scale deployment/broker-journal --replicas=0
      wait; cat /var/log/journal.log`)
    expect(stopped).toContain('the last restore point is')
    const takeover = new Runbook(page, 'Take over')
    await paste(takeover.next('helm uninstall') + takeover.next('--new-plan'))
    await paste(takeover.next('/scripts/format') + takeover.next('cert trust'))
    await paste('kubectl cp ada.json client:/tmp')
    await expectEachSentRecordOnce('second')
    expect(await paste('kubectl exec second-0 -- env')).not.toContain('AWS_')
    expect(await paste('kubectl exec second-0 -- ls /data')).toBe('node\n')

    await paste(takeover.last('prod-2'))
    await untilLogged('kubectl logs deployment/second-journal', 'the newest restore point is')
    expect(await paste('kubectl get pod/second-0 -o jsonpath={.spec.serviceAccountName}')).toBe(
      'default',
    )
  })
})
