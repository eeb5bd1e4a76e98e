import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { expect, test } from 'vitest'
import { dependenciesOf, manifestOf, ownPackagesOf } from '../../scripts/pack/complete.ts'
import { stagedManifest } from '../../scripts/pack/manifest.ts'

const repository = resolve(import.meta.dirname, '../..')
const root = manifestOf(repository, '.')
const node = manifestOf(repository, 'node')

test('the root manifest, which an install by address reads, asks for the libraries of all packages inside', () => {
  const inside = ownPackagesOf(repository, node)
  expect(inside).toEqual([
    '@quorate/actors',
    '@quorate/client',
    '@quorate/protocol',
    '@quorate/raft',
  ])
  const manifests = inside.map((name) => manifestOf(repository, name.replace('@quorate/', '')))
  expect(root.dependencies).toEqual(dependenciesOf([node, ...manifests]))
})

test('the root manifest offers what the package quorate offers', () => {
  expect([root['name'], root['version']]).toEqual([node['name'], node['version']])
  expect(Object.keys(root.exports)).toEqual(Object.keys(stagedManifest(node).exports))
  expect(Object.keys(root['bin'] as object)).toEqual(Object.keys(node['bin'] as object))
})

test('quorate/internal exists in the repository and is not published', () => {
  expect(Object.keys(node.exports)).toContain('./internal')
  expect(Object.keys(stagedManifest(node).exports)).not.toContain('./internal')
})

test('the README installs packages of this version', () => {
  const readme = readFileSync(resolve(repository, 'README.md'), 'utf8')
  const versions = [...readme.matchAll(/quorate(?:-client)?-([\d.]+)\.tgz/g)].map(
    ([, version]) => version,
  )
  expect(versions).toEqual([root['version'], root['version']])
})

test('a program in this folder imports what an installed one does', () => {
  const program = `
    import { connect, topic } from 'quorate'
    import { testCluster } from 'quorate/testing'
    import { runPlan } from 'quorate/laboratory'
    console.log([connect, topic, testCluster, runPlan].map((each) => typeof each).join())`
  const words = ['--input-type=module', '-e', program]
  const told = execFileSync(process.execPath, words, { cwd: repository, encoding: 'utf8' })
  expect(told).toBe('function,function,function,function\n')
})
