// Reading and consuming across the gap that a restore leaves. full/backup/gaps.test.ts has the other cases.
import { expect, test } from 'vitest'
import { jobs, RestoredScene } from './restored-scene.ts'

const from = (offset: number) => ({ from: { partition: 0, offset } })

// Guarantee 13.
test('readers and groups continue after a gap, and a position inside it fails', () =>
  RestoredScene.run(1, async (scene) => {
    await scene.client.admin.createTopic(jobs, { partitions: 1 })
    await scene.send('ab')
    expect(await scene.drain()).toBe('ab')
    await scene.send('c')
    const backup = scene.backUp()
    await scene.send('xy')
    await scene.restore(backup)

    const [latest] = await scene.client.admin.offsets(jobs, { at: 'latest' })
    const end = latest!.gaps![0]!.to
    expect(end).toBeGreaterThan(1e15)
    expect(latest).toEqual({ partition: 0, offset: 3, gaps: [{ from: 3, to: end }] })
    const refusal = {
      code: 'QUORATE_OFFSET_OUT_OF_RANGE',
      startOffset: end,
      message: expect.stringContaining(`continues at offset ${end}`),
    }
    for (const later of ['', 'de']) {
      expect(await scene.send(later)).toEqual([end, end + 1].slice(0, later.length))
      expect(await scene.read()).toBe(`abc${later}`)
      expect([await scene.read(from(3)), await scene.read(from(end))]).toEqual([later, later])
      await expect(scene.read(from(5))).rejects.toMatchObject(refusal)
      expect(await scene.read({ ...from(5), overtaken: 'skip' })).toBe(later)
      expect((await scene.group()).lag).toBe(1 + later.length)
    }
    expect(await scene.drain()).toBe('cde')
  }))
