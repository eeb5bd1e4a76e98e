// Checks the manifests of the Helm chart. process/kubernetes-page.test.ts runs their commands.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import {
  chart,
  helm,
  manifestsIn,
  ofKind,
  repository,
  validate,
} from '../support/kubernetes/chart.ts'
import { needs } from '../support/needs.ts'

const usual = {
  image: 'example.com/quorate:1',
  backup: { volume: { persistentVolumeClaim: { claimName: 'backups' } } },
}
const unusual = {
  ...usual,
  nodes: 1,
  secure: false,
  imagePullSecrets: [{ name: 'registry' }],
  storage: { className: 'fast' },
  env: { QUORATE_DISK_RESERVE_BYTES: 1073741824, QUORATE_HTTP: '[::]:8222' },
  spreadOver: [],
  zones: ['a'],
  nodeSelector: { pool: 'brokers' },
  tolerations: [{ key: 'brokers', operator: 'Exists' }],
}

const render = (values: object) =>
  helm(['template', 'broker', chart, '-f', '-'], JSON.stringify(values))

describe('the Helm chart', needs('helm'), () => {
  test('passes helm lint, and has the version of the packages', () => {
    expect(helm(['lint', '--strict', chart, '--set', 'image=x'])).toContain('0 chart(s) failed')
    const { version } = JSON.parse(readFileSync(join(repository, 'package.json'), 'utf8'))
    expect(helm(['show', 'chart', chart])).toContain(`\nversion: ${version}\n`)
  })

  test('names the value that is required', () => {
    expect(() => render({})).toThrow('set the value `image`')
  })

  test.each(['1.27', '1.37'])(
    'matches the schemas of Kubernetes %s, unlike a misspelt field',
    (version) => {
      const right = `${render(usual)}${render(unusual)}`
      const wrong = render(usual).replace('readOnlyRootFilesystem', 'readOnlyRootFileSystem')
      const lines = validate(`${right}${wrong}`, version).stdout.trim().split('\n')
      // The checker only warns about an unknown kind, so the manifests that have passed are counted.
      const passed = lines.filter((line) => line.startsWith('INFO'))
      expect(passed).toHaveLength(3 * 6 - 1)
      expect(lines.filter((line) => !passed.includes(line))).toEqual([
        expect.stringMatching(/^ERROR .*statefulset.*readOnlyRootFileSystem/),
      ])
    },
  )

  test('has services and a disruption budget that select the nodes, but not the backup job', () => {
    const manifests = manifestsIn(render(usual))
    const node = ofKind(manifests, 'StatefulSet')[0]!.spec.template
    const job = ofKind(manifests, 'CronJob')[0]!.spec.jobTemplate.spec.template
    const selectors = [
      ...ofKind(manifests, 'Service').map(({ spec }) => spec.selector),
      ...ofKind(manifests, 'PodDisruptionBudget').map(({ spec }) => spec.selector.matchLabels),
    ]
    expect(selectors).toHaveLength(3)
    for (const selector of selectors) {
      expect(node.metadata.labels).toMatchObject(selector)
      expect(job.metadata.labels).not.toMatchObject(selector)
    }
  })

  test('lets variables replace its own, and keeps the digits of a large number', () => {
    const [nodes] = ofKind(manifestsIn(render(unusual)), 'StatefulSet')
    const { env } = nodes!.spec.template.spec.containers[0]!
    expect(env.filter(({ name }) => /RESERVE|HTTP|INSECURE/.test(name))).toEqual([
      { name: 'QUORATE_DISK_RESERVE_BYTES', value: '1073741824' },
      { name: 'QUORATE_HTTP', value: '[::]:8222' },
      { name: 'QUORATE_INSECURE', value: 'true' },
    ])
  })
})
