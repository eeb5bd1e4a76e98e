import { chromiumPath } from '@quorate/cluster-tests'
import { expect, test } from 'vitest'
import { consoleOverview } from '../../../src/console.ts'

test('the overview of 100 groups loads with seven different API requests', async ({ skip }) => {
  skip(chromiumPath() === undefined, 'needs Chromium: apt-get install chromium')
  const { raw } = await consoleOverview({ rounds: 1, groups: 100, parts: ['one'] })
  const { one } = raw as { one: [{ requests: { url: string }[] }] }
  // On a slow machine, the page may already have repeated a request.
  const urls = one[0].requests.map(({ url }) => url.replace(/\?sinceMs=\d+/, ''))
  expect(new Set(urls).size).toBe(7)
})
