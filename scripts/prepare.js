// npm runs `prepare` after an install in this repository, when a project links to it, and when it
// packs it (`npm install git+…`, `npm pack`). It builds the console into node/public. Only when packing
// does npm name the folder, and only then is the package built. Otherwise the command and library in the
// root manifest point at the sources, for programs in this checkout and projects that link to it. This
// file is plain JavaScript, because the Node that runs it may be older than the pinned one.
import { execFileSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, isAbsolute } from 'node:path'

const manifestOf = (path) => JSON.parse(readFileSync(path, 'utf8'))

function write(path, text) {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

// The pinned Node has one package for each platform, and all of them provide the command `node`. When npm 9 or 10
// discards the packages of the other platforms, it can delete that command too.
if (!existsSync('node_modules/.bin/node')) {
  const packages = Object.keys(manifestOf('bench/package.json').optionalDependencies)
  const pinned = packages.find((name) => existsSync(`node_modules/${name}/bin/node`))
  if (pinned !== undefined) symlinkSync(`../${pinned}/bin/node`, 'node_modules/.bin/node')
}

const isPacking = isAbsolute(process.env.npm_package_resolved ?? '')

// A project may link to a clone whose dependencies are not installed yet. `npm ci` builds the console later.
if (isPacking || existsSync('node_modules/vite')) {
  execFileSync('vite', ['build', 'console'], { stdio: 'inherit' })
}

if (isPacking) {
  // Checking the types would double the time of the build, and `npm test` has already checked them.
  execFileSync('tsc', ['-b', 'quorate', '--noCheck'], { stdio: 'inherit' })
  execFileSync('node', ['scripts/package.ts'], { stdio: 'inherit' })
} else {
  const root = manifestOf('package.json')
  const sources = manifestOf('quorate/package.json')
  for (const [name, built] of Object.entries(root.exports)) {
    if (typeof built === 'string') continue
    const up = '../'.repeat(built.default.split('/').length - 2)
    const text = `export * from '${up}quorate/${sources.exports[name].slice(2)}'\n`
    for (const file of [built.default, built.types]) write(file, text)
  }
  const command = `#!/usr/bin/env node\nimport '../../quorate/${sources.bin.quorate}'\n`
  write(root.bin.quorate, command)
}
