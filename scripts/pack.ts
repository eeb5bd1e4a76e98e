// `npm run pack` makes tarballs of the public packages, after a clean build, in .pack/tarballs or
// below the given folder. `quorate` and `@quorate/client` are self-contained; the packages they
// include are also packed separately, with sources. The workspaces stay private, so that nobody can
// publish a manifest that exports TypeScript files.
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { manifestOf, stageComplete } from './pack/complete.ts'
import { stagedManifest } from './pack/manifest.ts'

const root = resolve(import.meta.dirname, '..')
const target = resolve(process.argv[2] ?? join(root, '.pack'))
const tarballs = join(target, 'tarballs')

rmSync(target, { recursive: true, force: true })
mkdirSync(tarballs, { recursive: true })
for (const folder of ['protocol', 'raft', 'actors']) stageAlone(folder, join(target, folder))
for (const folder of ['client', 'quorate']) stageComplete(root, folder, join(target, folder))
for (const folder of ['protocol', 'raft', 'actors', 'client', 'quorate']) {
  execFileSync('npm', ['pack', '--silent', '--pack-destination', tarballs], {
    cwd: join(target, folder),
    stdio: ['ignore', 'inherit', 'inherit'],
  })
}

function stageAlone(folder: string, staged: string): void {
  const source = join(root, folder)
  if (!existsSync(join(source, 'dist'))) throw new Error(`${folder}/dist is missing: run tsc -b`)
  mkdirSync(staged)
  for (const part of ['dist', 'src', 'README.md']) {
    const filter = (path: string) => !path.endsWith('.tsbuildinfo')
    if (existsSync(join(source, part))) {
      cpSync(join(source, part), join(staged, part), { recursive: true, filter })
    }
  }
  cpSync(join(root, 'LICENSE'), join(staged, 'LICENSE'))
  const text = JSON.stringify(stagedManifest(manifestOf(root, folder)), undefined, 2)
  writeFileSync(join(staged, 'package.json'), `${text}\n`)
}
