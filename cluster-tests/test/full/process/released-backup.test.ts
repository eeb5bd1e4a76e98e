// A release backs up its running cluster. After the upgrade, this checkout adds to the same backup directory, verifies
// it, and restores the release's backup.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import * as library from '@quorate/client'
import { latestLevel } from '@quorate/node/limits/level'
import { quorateScript, runCommand, waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releasedScript } from '../../../src/released/released-program.ts'
import { levelOf, releases } from '../../../src/released/releases.ts'
import { allWork } from '../../../src/released/work/all-work.ts'
import { workContext } from '../../../src/released/work/work.ts'
import { plannedCluster, stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const backedUp = [
  'cursor',
  'dead-letters',
  'rotated-user',
  'timers',
  'schedules',
  'paused-schedule',
  'kafka-offsets',
] as const

async function run(...scriptAndWords: string[]): Promise<string> {
  const options = { timeoutMs: 60_000 }
  const { exitCode, stdout, stderr } = await runCommand(process.execPath, scriptAndWords, options)
  expect(exitCode, stderr).toBe(0)
  return stdout
}

test.for(releases.filter(({ level }) => level >= levelOf.backups))(
  'an online backup of $commit is continued, verified and restored, with its users, timers and schedules',
  needs('git-history'),
  async (release) => {
    const released = releasedScript(release)
    const works = backedUp.filter((work) => allWork[work].level <= release.level)
    const kafka = release.level >= levelOf.kafkaGroups
    const cluster = await plannedCluster({ nodes: 1, script: released, kafka })
    const { id, address, data } = cluster.node('n1')
    const older = stoppedAfterwards(await ReleasedClient.connect(release, cluster.servers))
    const notes = new Map<string, unknown>()
    for (const work of works) {
      await older.call('createTopic', work, { ...allWork[work].topicOptions, replicas: 1 })
      notes.set(work, await older.call('begin', work, work))
    }
    await older.stop()
    const [backup, plan] = [join(cluster.folder, 'backup'), join(cluster.folder, 'restored.json')]
    await run(released, 'backup', 'create', backup, '--server', address)

    await cluster.node(id).kill('SIGTERM')
    await cluster.restartWith(id, { script: quorateScript })
    const upgraded = await cluster.connect()
    const isLatest = async () => (await upgraded.admin.clusterStatus()).level === latestLevel
    await cluster.waitUntil('the cluster has the latest level', isLatest)
    await upgraded.close()
    const lastBackupMs = async (): Promise<number> => {
      const metrics = await (await fetch(`http://${cluster.node(id).http}/metrics`)).text()
      return 1000 * Number(/^quorate_last_backup_seconds (.+)$/m.exec(metrics)?.[1])
    }
    expect(Math.sign(await lastBackupMs())).toBe(release.level < levelOf.backupTimes ? 0 : 1)
    const beforeMs = Date.now()
    await run(quorateScript, 'backup', 'create', backup, '--server', address, '--max-pause', '1s')
    expect(await lastBackupMs()).toBeGreaterThan(beforeMs)
    const { backups } = JSON.parse(
      await run(quorateScript, 'backup', 'verify', backup, '--all', '-o', 'json'),
    )
    expect(backups).toMatchObject([{ level: release.level }, { level: latestLevel }])

    await cluster.node(id).kill('SIGTERM')
    rmSync(data, { recursive: true })
    const format = [quorateScript, 'server', 'format', '--backup', backup]
    await run(...format, '--new-plan', plan, '--nodes', address, '--backup-id', backups[0].id)
    await run(...format, '--plan', plan, '--node', id, '--data', data)
    await cluster.restart(id)
    const client = await cluster.connect()
    for (const work of works) {
      const context = { ...workContext({ library, client, waitUntil }, work), isRestored: true }
      await allWork[work].finish(context, notes.get(work))
    }
  },
)

test.for(releases.filter(({ level }) => level >= levelOf.backups))(
  '$commit reads a directory that this checkout has written to, until the directory has a journal',
  needs('git-history'),
  async (release) => {
    const released = releasedScript(release)
    const cluster = await plannedCluster({ nodes: 1, script: released })
    const { address } = cluster.node('n1')
    const folder = join(cluster.folder, 'backup')
    const create = ['backup', 'create', folder, '--server', address]
    await run(quorateScript, ...create)
    await run(released, 'backup', 'verify', folder)

    const journal = spawn(process.execPath, [quorateScript, ...create, '--every', '1s'])
    onTestFinished(() => void journal.kill('SIGKILL'))
    const closed = once(journal, 'close')
    let printed = ''
    journal.stderr.on('data', (text) => {
      printed += text
    })
    const hasPoint = (): boolean => printed.includes('the newest restore point is')
    await waitUntil('the journal has a point', hasPoint, { timeoutMs: 30_000 })
    journal.kill('SIGTERM')
    await closed
    const catalog = readFileSync(join(folder, 'catalog'))
    const plan = ['--new-plan', join(cluster.folder, 'restored.json'), '--nodes', address]
    const restore = ['server', 'format', '--backup', folder, ...plan]
    for (const words of [create, ['backup', 'verify', folder], restore]) {
      const { exitCode, stderr } = await runCommand(process.execPath, [released, ...words])
      expect(stderr).toMatch(/QUORATE_FORMAT_VERSION.*catalog has backup format 2/)
      expect(exitCode).toBe(1)
    }
    expect(readFileSync(join(folder, 'catalog'))).toEqual(catalog)
  },
)
