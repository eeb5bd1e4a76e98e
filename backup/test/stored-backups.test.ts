// Every later version must verify and restore the backups of each release. The folder stored/ keeps one small backup
// directory for each released feature level, and these directories must never change. To add one, run
//   STORE_BACKUP=level-7 npx vitest run backup/test/stored-backups.test.ts
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { topic } from '@quorate/client'
import { createNodeDisk } from '@quorate/node/storage/disk/disk.io'
import { expect, test } from 'vitest'
import { openBackup } from '../src/files/reader.ts'
import { verifyBackup, verifyCatalog } from '../src/replay/verify.ts'
import { jobs, RestoredScene } from './restored-scene.ts'
import { takeBackup } from './take-backup.ts'

const stored = join(import.meta.dirname, 'stored')
const [brief, later] = [topic<string>('brief'), topic<string>('later')]
const newName = process.env['STORE_BACKUP']

/**
 * Fills a cluster that was itself restored, so that the backup has a gap and a metadata state. Retention gives `brief` a
 * state too.
 */
async function fill(scene: RestoredScene): Promise<void> {
  await scene.client.admin.createTopic(jobs, { partitions: 1 })
  await scene.send('aB')
  await scene.drain()
  await scene.restore(scene.backUp(), 86_400_000)
  const { admin } = scene.client
  await admin.createTopic(brief, { partitions: 1, retention: '1s' })
  await admin.createTopic(later, { partitions: 1 })
  await using producer = scene.client.producer()
  await producer.send(brief, 'x')
  await scene.until(async () => (await admin.offsets(brief, { at: 'earliest' }))[0]!.offset === 1)
  await producer.send(jobs, 'c', { key: 'c', idempotencyKey: 'once' })
  await producer.transaction((send) => {
    send(jobs, 'd', { key: 'c' })
    send(later, 'e')
  })
  await producer.send(later, 'f', { delay: '1h', timer: 'reminder' })
}

if (newName !== undefined) {
  test(`a backup is stored as ${newName}`, () =>
    RestoredScene.run(1, async (scene) => {
      expect(readdirSync(stored)).not.toContain(newName)
      await fill(scene)
      takeBackup(scene.cluster, { disk: createNodeDisk(), folder: join(stored, newName) })
    }))
}

const names = [...readdirSync(stored), ...(newName === undefined ? [] : [newName])]

test.each(names)('the stored backup %s is verified and restored', async (name) => {
  const from = { disk: createNodeDisk(), folder: join(stored, name) }
  const backup = openBackup(from)
  expect([verifyCatalog(from), verifyBackup(from, backup.manifest.id).problems]).toEqual([[], []])
  expect(backup.manifest.shards.filter(({ state }) => state !== undefined)).toHaveLength(2)

  await RestoredScene.run(1, async (scene) => {
    await scene.restore(backup)
    const { admin } = scene.client
    expect(await scene.read()).toBe('aBcd')
    expect(await admin.listDeadLetters('g')).toHaveLength(1)
    expect(await scene.drain()).toBe('cd')
    expect((await admin.offsets(jobs, { at: 'latest' }))[0]!.gaps).toHaveLength(2)
    await using producer = scene.client.producer()
    const repeated = await producer.send(jobs, 'c', { key: 'c', idempotencyKey: 'once' })
    expect(repeated.duplicate).toBe(true)
    expect([await scene.read({}, brief), await scene.read({}, later)]).toEqual(['', 'ef'])
  })
})
