// The client of each release does every piece of work that it can against nodes of this checkout.

import { PlannedCluster } from 'quorate/laboratory'
import { afterAll, beforeAll, describe, test } from 'vitest'
import { ReleasedClient } from '../../../src/released/released-client.ts'
import { releases } from '../../../src/released/releases.ts'
import { allWork, workOf } from '../../../src/released/work/all-work.ts'
import { needs } from '../../support/needs.ts'

describe('with current nodes', needs('git-history'), () => {
  let cluster: PlannedCluster

  beforeAll(async () => {
    cluster = await PlannedCluster.start()
  })
  afterAll(() => cluster?.stop())

  describe.each(releases)('the client of $version', (release) => {
    let released: ReleasedClient

    beforeAll(async () => {
      released = await ReleasedClient.connect(release, cluster.servers)
    })
    afterAll(() => released?.stop())

    test.concurrent.each(workOf(release))('gets the exact result of: %s', async (work) => {
      const name = `${work}-${release.commit}`
      await released.call('createTopic', name, allWork[work].topicOptions)
      await released.call('finish', work, name, await released.call('begin', work, name))
    })
  })
})
