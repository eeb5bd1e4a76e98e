// A newcomer's first minute, in Chromium against the three nodes of `quorate dev`: an empty console, the demo load,
// and a killed leader.
import { waitUntil } from 'quorate/laboratory'
import { expect, onTestFinished, test } from 'vitest'
import { launchBrowser } from '../../../src/console/browser.ts'
import { DevCluster } from '../../../src/console/dev-cluster.ts'
import { stoppedAfterwards } from '../../process/support.ts'
import { needs } from '../../support/needs.ts'

const numberIn = (text: string) => Number(/[\d,]+/.exec(text)![0].replaceAll(',', ''))

test(
  'a user kills a leader in the playground, sees its successor within 2 seconds, and nothing is lost',
  needs('chromium'),
  async () => {
    const dev = stoppedAfterwards(new DevCluster())
    const [browser] = await Promise.all([launchBrowser(), dev.start()])
    onTestFinished(() => browser.close())
    const page = await browser.newPage({ viewport: { width: 1360, height: 900 } })
    const shows = (text: string | RegExp) => page.getByText(text).first().waitFor()
    const visit = (name: string) => page.getByRole('navigation').getByRole('link', { name }).click()
    const press = (name: string, node: string) =>
      page
        .getByRole('region', { name: `Node ${node}` })
        .getByRole('button', { name })
        .click()
    const stat = (label: string) =>
      page
        .locator('.stat', { has: page.getByText(label, { exact: true }) })
        .locator('.stat-value')
        .innerText()

    await page.goto(dev.file.console)
    await shows('Send your first record')
    await page.getByRole('link', { name: 'Open the playground' }).click()
    await page.getByRole('switch', { name: 'Demo load' }).click()
    await shows(/of [1-9][\d,]* checked/)

    // The node that serves the console is the hardest case, because its event stream ends with it.
    const { node: old } = (await (await fetch(`${dev.file.console}/api/session`)).json()) as {
      node: string
    }
    const rows = page.getByRole('table', { name: 'Partitions' }).locator('tbody tr')
    const leaderCells = `td:nth-child(${Number(old.slice(1)) + 2}) .leader`
    await rows.locator(leaderCells).first().waitFor()
    await press('Kill', old)
    const killedMs = performance.now()
    const successors = rows.locator(`td:not(:nth-child(${Number(old.slice(1)) + 2})) .leader`)
    await waitUntil('other nodes lead all partitions', async () => (await successors.count()) === 6)
    expect(performance.now() - killedMs).toBeLessThan(2000)
    await shows(/became the leader of demo-orders\/\d in term [2-9]/)

    const acknowledged = numberIn(await stat('Acknowledged'))
    await waitUntil(
      'later records are checked',
      async () =>
        numberIn(
          await page
            .getByText(/^of .* checked$/)
            .first()
            .innerText(),
        ) > acknowledged,
    )
    expect([await stat('Lost'), await stat('Duplicated')]).toEqual(['0', '0'])

    await visit('Cluster')
    await shows(`There is no answer from ${old}.`)
    await press('Can it be stopped?', old === 'n1' ? 'n2' : 'n1')
    await shows('No. Without')
    await page.keyboard.press('Escape')
    await visit('Playground')
    await press('Restart', old)
    await visit('Overview')
    await shows('The cluster is healthy')
  },
)
