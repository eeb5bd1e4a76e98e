// Builds the image, and runs it alone and with the compose files on Podman. The commands come from the manual.
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest'
import { s3Programs } from '../../../src/process/s3-server.ts'
import { natsServerCommand } from '../../../src/stock-clients/nats-server.ts'
import { baseImage, ContainerHost } from '../../support/containers/host.ts'
import { needs } from '../../support/needs.ts'
import { block } from '../../support/page-blocks.ts'

const cluster = 'docker compose -f docker-compose.cluster.yml'
const fabric = 'docker compose -f docker-compose.fabric.yml'
const standby = 'docker compose -f docker-compose.standby.yml'
const records = Array.from({ length: 200 }, (_, index) => `${index + 1}\n`).join('')
const patiently = { timeout: 120_000, interval: 1000 }

let host: ContainerHost

const linesOf = (page: string, words: string): string[] => block(page, words).trim().split('\n')

/** Runs a shell command in the service `cli`. */
const inCli = (compose: string, command: string): Promise<string> =>
  host.succeed(`${compose} run --rm --entrypoint sh cli -ec '${command}'`)

const send = (compose: string) => inCli(compose, 'seq 200 | quorate produce orders')
const read = (compose: string) => inCli(compose, 'quorate consume orders | sort -n')

describe('on Podman', needs('containers', 'nats-server', 'curl', 'mount', 's3-servers'), () => {
  beforeAll(async () => {
    host = await ContainerHost.open()
    // Podman leaves the schedule of health checks to systemd. The loop does that for the containers that are starting.
    await host.succeed(`
      podman system service --time 0 $DOCKER_HOST &>/var/log/podman.log &
      while sleep 2; do
        podman ps --quiet --filter health=starting | xargs -r -n 1 podman healthcheck run || true
      done &>/dev/null &
      until [ -S /run/podman.sock ]; do sleep 0.2; done
      ${cluster} build`)
  }, 1_800_000)
  afterEach(async () => {
    await host.succeed(
      `${cluster} down -v; ${fabric} down -v; ${standby} --profile takeover down -v`,
    )
  }, 300_000)
  afterAll(() => host?.close(), 600_000)

  test('the image holds the built package with its dependencies, and no sources, tests or tools', async () => {
    const listed = await host.succeed('podman run --rm --entrypoint find quorate /quorate')
    const own = listed.split('\n').filter((path) => !path.startsWith('/quorate/node_modules/'))
    expect(own).toContain('/quorate/node/public/index.html')
    expect(own.filter((path) => /\/(?:src|test)$|(?<!\.d)\.tsx?$/.test(path))).toEqual([])
    expect(listed).not.toMatch(
      /\/node_modules\/(?:typescript|vite|vitest|@quorate|node-linux-\w+)$/m,
    )
    // Without its native module, the CRC library fails to load.
    const script = `await import('@node-rs/crc32'); await import('quorate'); console.log(process.getuid())`
    expect(
      await host.succeed(`podman run --rm -w /quorate --entrypoint node quorate -e "${script}"`),
    ).toBe('1000\n')
  })

  test('the image alone prints its help, runs the simulator, and runs a node that stops on SIGTERM', async () => {
    expect(await host.succeed('podman run --rm quorate')).toContain('Usage: quorate')
    await host.succeed('podman run --rm quorate chaos sim --seeds 1 --workers 1')
    const run = 'podman run --volume alone-plan:/plan --volume alone:/data'
    await host.succeed(`
      ${run} --rm quorate server format --new-plan /plan/plan.json --nodes 127.0.0.1:4222
      ${run} --rm quorate server format --plan /plan/plan.json --node n1 --data /data/node
      ${run} --detach --name alone --read-only --network host quorate server start --data /data/node`)
    const page = () => host.succeed('curl -fs 127.0.0.1:8222/readyz 127.0.0.1:8222')
    await expect.poll(page, patiently).toContain('<html')
    await host.succeed('podman exec alone quorate topic create orders')

    const second = await host.run(`${run} --rm quorate server start --data /data/node`)
    expect(second.stderr).toContain('QUORATE_DATA_IN_USE')
    expect(await host.succeed('podman stop --time 25 alone >&2; podman wait alone')).toBe('0\n')
  })

  test('the cluster keeps its records when a container is killed and recreated, and over down and up', async () => {
    const [up, status, down] = linesOf('docs/start/installing.md', 'down')
    await host.succeed(up!)
    expect(await host.succeed(status!)).toMatch(/^n1 +yes +yes.*^n2 +yes +yes.*^n3 +yes +yes/ms)
    await host.succeed('quorate topic create orders --partitions 3')
    await send(cluster)

    await host.succeed(`${cluster} kill n1; ${cluster} rm --force n1`)
    expect(await read(cluster)).toBe(records)
    // Without n2, the cluster has a quorum only if n1 has come back with its data.
    await host.succeed(`${cluster} up --wait; ${cluster} kill n2`)
    expect(await read(cluster)).toBe(records)

    await host.succeed(`${down}\n${cluster} up --wait`)
    expect(await read(cluster)).toBe(records)
  })

  test('a node stops gracefully, and is healthy only while it sees a quorum', async () => {
    const check = async () => (await host.run('podman healthcheck run quorate-n1-1')).exitCode
    await host.succeed(`${cluster} up --wait`)
    expect(await check()).toBe(0)

    await host.succeed(`${cluster} stop n2 n3`)
    expect(await host.succeed('podman wait quorate-n2-1 quorate-n3-1')).toBe('0\n0\n')
    expect(await host.succeed(`${cluster} logs n2`)).toMatch(/SIGTERM.*node\.stopped/s)
    await expect.poll(check, patiently).toBe(1)

    await host.succeed(`${cluster} start n2`)
    await expect.poll(check, patiently).toBe(0)
  })

  test('a secure cluster requires TLS and a login, also after a start without the variable', async () => {
    expect(await host.succeed(block('docs/start/installing.md', 'QUORATE_SECURE'))).toContain(
      'locked',
    )
    await host.succeed(`${cluster} down; ${cluster} up --wait`)
    await host.succeed('quorate topic create orders --credentials ada.json')
    expect((await host.run(`${cluster} run --rm cli topic ls`)).stderr).toMatch(
      /certificate.*--credentials/s,
    )
  })

  test('the cluster on a fabric outlives a NATS server, and keeps its records over down and up', async () => {
    // The stand-in for the image of NATS has the stock server, and BusyBox's wget as Alpine has.
    await host.succeed(`
      mkdir /var/tmp/nats; cd /var/tmp/nats; cp ${natsServerCommand} .
      printf '%s\\n' 'FROM ${baseImage}' 'COPY nats-server /usr/bin' 'RUN ln -s busybox /usr/bin/wget' >Dockerfile
      podman build --tag docker.io/library/nats:2-alpine .`)
    const lines = linesOf('docs/operating/fabric.md', 'docker compose')
    const down = lines.pop()
    expect(await host.succeed(lines.join('\n'))).toContain('orders')
    await send(fabric)
    await host.succeed(`${down}\n${fabric} up --wait`)
    expect(await read(fabric)).toBe(records)
  })

  test('the standby takes over with every record after the cluster is removed, but not while it still prepares', async () => {
    await host.succeed(`
      mkdir /var/tmp/rclone; cd /var/tmp/rclone; cp ${s3Programs}/rclone .
      printf '%s\\n' 'FROM ${baseImage}' 'COPY rclone /usr/bin' >Dockerfile
      podman build --tag docker.io/rclone/rclone:1 .`)
    const [setting, up, create, stop, ...others] = linesOf(
      'docs/operating/second-site.md',
      'COMPOSE_FILE',
    )
    const down = others.pop()
    const paste = (...lines: (string | undefined)[]) => host.succeed([setting, ...lines].join('\n'))
    await paste(up, create)
    await send(standby)
    await expect.poll(() => paste('docker compose logs standby'), patiently).toContain('prepared ')
    const early = await host.run(`${standby} run --rm takeover`)
    expect(early.stdout + early.stderr).toContain('a standby is preparing')

    expect(await paste(stop, 'docker compose logs journal')).toContain('the last restore point is')
    expect(await paste(...others)).toContain('orders')
    expect(await paste('docker compose exec takeover quorate consume orders | sort -n')).toBe(
      records,
    )
    await paste(down)
  })
})
