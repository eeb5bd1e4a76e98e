// Users, rights and logins at the command line, against real nodes.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { PlaygroundState } from '@quorate/protocol/private'
import { afterAll, describe, expect, test } from 'vitest'
import { runAuthority } from '../../../src/server/cert.ts'
import { Bench, type Dev, type Ended, until } from '../../process/command-line.ts'
import { Terminal } from '../../process/terminal.ts'

const bench = new Bench()
afterAll(() => bench.clear())

/** Runs a line whose words contain no spaces. */
function quorate(folder: string, line: string, input = ''): Promise<Ended> {
  return bench.run(line.split(' '), { folder, input })
}

async function succeeds(folder: string, line: string, input?: string): Promise<string> {
  const { exitCode, stdout, stderr } = await quorate(folder, line, input)
  expect(exitCode, `${line}\n${stdout}${stderr}`).toBe(0)
  return stdout + stderr
}

const passwordIn = (file: string): string => JSON.parse(readFileSync(file, 'utf8')).password

async function trustAndCancel(folder: string): Promise<void> {
  // The plan's copy gets another authority than the nodes have, as if they used certificates of their own.
  mkdirSync(join(folder, 'other'))
  copyFileSync(join(folder, 'plan.json'), join(folder, 'other/plan.json'))
  await runAuthority({ plan: join(folder, 'other/plan.json'), new: true })
  await runAuthority({ plan: join(folder, 'other/plan.json'), finish: true })
  expect(await succeeds(folder, 'user rotate shop --plan other/plan.json --out new.json')).toMatch(
    /warning: new.json does not work yet.*\nnext: quorate cert trust CA_FILE new.json/,
  )
  const distrusting = await quorate(folder, 'topic ls --credentials new.json')
  expect(distrusting.stderr.match(/unknown authority|NODE_EXTRA_CA_CERTS/g)).toHaveLength(1)
  await succeeds(folder, 'cert trust ca.pem new.json')
  await succeeds(folder, 'topic ls --credentials new.json')
  await succeeds(folder, 'user rotate shop --cancel --credentials ada.json')
  const cancelled = await quorate(folder, 'topic ls --credentials new.json')
  expect(cancelled.stderr).toMatch(/^QUORATE_AUTHENTICATION/)
}

async function checkRefusals(folder: string): Promise<void> {
  const refused = await quorate(folder, 'user add eve --out eve.json --credentials shop.json')
  expect(refused.stderr).toMatch(
    /^QUORATE_PERMISSION.*\nnext: .*quorate user grant shop --role admin\n/,
  )
  expect(readdirSync(folder)).not.toContain('eve.json')
  const joining = await quorate(folder, 'consume orders --group other --credentials billing.json')
  expect(joining.stderr).toContain('quorate user grant billing --group other\n')
}

/** The user shop may only produce, and billing may only consume. */
async function checkTimerRights(folder: string): Promise<void> {
  const as = (user: string, line: string) => `${line} --timer t --credentials ${user}.json`
  const [set, list] = ['produce orders --every 100d', 'delayed ls orders']
  const cancel = 'cancel --topic orders'
  await succeeds(folder, as('shop', set), 'v\n')
  const refused = await Promise.all(
    [as('billing', set), as('billing', cancel), as('shop', list), as('shop', 'trace orders')].map(
      async (line) => (await quorate(folder, line, 'other\n')).stderr,
    ),
  )
  expect(
    refused.map((text) => /^QUORATE_PERMISSION.* lacks (\w+)/.exec(text)?.[1] ?? text),
  ).toEqual(['produce', 'produce', 'consume', 'consume'])
  expect(await succeeds(folder, as('billing', list))).toMatch(/every 100d .* v\n/)
  await succeeds(folder, as('shop', cancel))
  await succeeds(folder, 'user add temp --produce orders --out temp.json --credentials ada.json')
  await succeeds(folder, as('temp', set), 'v\n')
  const { stderr } = await quorate(folder, 'user rm temp --yes --credentials ada.json')
  expect(stderr).toMatch(/1 schedule that temp set keeps running:\n.*\norders +t +every 100d/)
  await succeeds(folder, 'user add ops --role operator --out ops.json --credentials ada.json')
  expect(await succeeds(folder, 'schedule ls --credentials ops.json')).toMatch(/ temp +orders\//)
  await succeeds(folder, as('ops', cancel))
}

test('a secure cluster is set up, and a lost password is replaced without a restart', async () => {
  const terminal = await Terminal.open(bench, 'machines')
  terminal.server = ''
  const { folder } = terminal
  const ids = ['n1', 'n2', 'n3']
  await terminal.run(
    'quorate server format --new-plan plan.json --nodes 10.0.0.1:4222,10.0.0.2:4222,10.0.0.3:4222 --secure',
  )
  for (const id of ids) {
    await terminal.run(
      `quorate server format --plan plan.json --node ${id} --data /var/lib/quorate/${id}`,
    )
  }
  const nodes = ids.map((id) =>
    terminal.start(`quorate server start --data /var/lib/quorate/${id}`),
  )
  await Promise.all(nodes.map((node) => node.printed('node.started')))
  const output = await terminal.run(`
    quorate user add ada --role admin --plan plan.json --out ada.json
    export QUORATE_CREDENTIALS=ada.json
    quorate topic create orders
    quorate user add shop --produce orders --out shop.json
    quorate user add billing --consume orders --group billing --out billing.json`)
  const explain = 'acl explain billing produce invoices --credentials ada.json'
  expect(await quorate(folder, explain)).toMatchObject({
    exitCode: 1,
    stdout:
      'refused; to allow it: quorate user grant billing --produce invoices --credentials ada.json\n',
  })

  // These users may not ask for the status, and their commands leave no refusal that would delay a lock.
  await succeeds(folder, 'produce orders --credentials shop.json', 'hello\n')
  const consume = 'consume orders --group billing --max 1 --credentials billing.json'
  expect(await succeeds(folder, consume)).toContain('hello')
  await succeeds(folder, 'doctor billing --credentials billing.json')
  await succeeds(folder, 'cluster unlock --credentials ada.json')
  const locking = await succeeds(folder, 'cluster lock --yes --credentials ada.json')
  expect(locking).toMatch(/billing +- +password +--consume orders --group billing\n/)

  await checkRefusals(folder)
  await checkTimerRights(folder)
  expect(output).not.toContain('warning')
  await trustAndCancel(folder)

  for (const [owner, lost, found] of [
    ['--plan plan.json', 'ada.json', 'second.json'],
    ['--data machines/n2', 'second.json', 'third.json'],
  ]) {
    await succeeds(folder, `user rotate ada --out ${found} ${owner}`)
    await succeeds(folder, `user rotate ada --finish --credentials ${found}`)
    const old = await quorate(folder, `user ls --credentials ${lost}`)
    expect(old.stderr).toMatch(/^QUORATE_AUTHENTICATION/)
  }
  expect(JSON.parse(readFileSync(join(folder, 'third.json'), 'utf8')).ca).toBe(
    readFileSync(join(folder, 'ca.pem'), 'utf8'),
  )

  await terminal.interrupt(nodes[0]!)
  const revoked = await succeeds(
    folder,
    'user revoke shop --produce orders --credentials third.json',
  )
  expect(revoked).toContain('warning: n1 did not confirm the change')

  const printed = output + nodes.map(({ stdout, stderr }) => stdout + stderr).join('')
  for (const name of ['ada', 'shop', 'billing', 'second', 'third']) {
    expect(printed).not.toContain(passwordIn(join(folder, `${name}.json`)))
  }
})

/** Logs in at the console address of a secure cluster, and runs the demo load as the admin but not as a monitor. */
async function usePlayground({ file, started, folder }: Dev, password: string): Promise<void> {
  await started.printed(`log in as admin, with the password in ${join(folder, 'admin.json')}\n`)
  const send = (method: string, path: string, body: object, cookie = ''): Promise<Response> => {
    const headers = { 'content-type': 'application/json', origin: file.console!, cookie }
    return fetch(`${file.console}/api/${path}`, { method, headers, body: JSON.stringify(body) })
  }
  const logIn = async (login: object): Promise<string> => {
    const answer = await send('POST', 'login', login)
    expect(await answer.json()).toMatchObject({ locked: true, playground: true })
    const [cookie = ''] = answer.headers.getSetCookie()
    expect(cookie).not.toMatch(/; Secure/)
    return cookie.split(';')[0]!
  }
  const startLoad = async (cookie?: string): Promise<number> =>
    (await send('PUT', 'playground/load', { running: true }, cookie)).status
  expect(await startLoad()).toBe(401)
  expect(await startLoad(await logIn({ user: 'bob', password: 'a:long,pass/word' }))).toBe(403)
  const cookie = await logIn({ user: 'admin', password })
  expect(await startLoad(cookie)).toBe(200)
  await until('the load is handled and checked', async () => {
    const answer = await fetch(`${file.console}/api/playground`, { headers: { cookie } })
    const { load } = (await answer.json()) as PlaygroundState
    return load.lost === 0 && load.handled > 0
  })
}

describe('quorate dev --secure', () => {
  test('keeps its admin and its lock over restarts, also without the flag', async () => {
    const first = await bench.dev(['--secure', '--nodes', '1'])
    const { folder } = first
    const file = join(folder, 'admin.json')
    const admin = (line: string, input?: string) =>
      succeeds(folder, `${line} --credentials admin.json`, input)
    const password = passwordIn(file)
    await first.started.printed(`  export QUORATE_CREDENTIALS=${file}\n`)
    expect(first.started.stdout + first.started.stderr).not.toContain(password)
    await admin('user add bob --role monitor --password-stdin', 'a:long,pass/word\r\n')
    await succeeds(folder, `dev restart n1 --data ${folder}`)
    await admin('produce orders', 'hello\n')
    await usePlayground(first, password)
    first.started.signal('SIGINT')
    await first.started.ended

    const second = await bench.dev(['--data', folder])
    expect(second.started.stderr).toContain(
      'was created with --secure, so the cluster stays locked',
    )
    expect(passwordIn(file)).toBe(password)
    expect(await admin('consume orders')).toContain('hello')
    const anonymous = await quorate(folder, `topic ls --server ${second.server}`)
    expect(anonymous.stderr).toMatch(/^QUORATE_AUTHENTICATION.*\nnext: log in with --credentials/)
    const url = second.server.replace('//', `//bob:${encodeURIComponent('a:long,pass/word')}@`)
    const byUrl = await bench.run(['topic', 'ls'], { environment: { QUORATE_SERVER: url } })
    expect(byUrl.stdout).toContain('orders')
    second.started.signal('SIGINT')
    await second.started.ended

    rmSync(file)
    await bench.dev(['--secure', '--data', folder])
    expect(passwordIn(file)).not.toBe(password)
    expect(await admin('user ls')).toContain('bob')
  })
})
