// Imports trees from seeds with the importer of IPFS in JavaScript, and writes the CIDs of their roots.
// `crates/ipfs/files/tests/vectors/importer.rs` makes the same trees: change both generators together.
//
//   npm ci && npm run answers

import { writeFileSync } from 'node:fs'
import { BlackHoleBlockstore } from 'blockstore-core/black-hole'
import { importer } from 'ipfs-unixfs-importer'
import { fixedSize } from 'ipfs-unixfs-importer/chunker'
import { balanced } from 'ipfs-unixfs-importer/layout'

const profiles = {
  'kubo-cid-v1': { cidVersion: 1, rawLeaves: true, shardSplitStrategy: 'links-bytes' },
  'unixfs-v1-2025': { profile: 'unixfs-v1-2025' },
  'unixfs-v0-2015': { profile: 'unixfs-v0-2015' }
}

const names = ['a', 'B', '.hidden', 'with space', '100%25', 'ünïcödé', '日本語', '🦀', 'new\nline', '"quoted"', '-rf', 'x'.repeat(60)]

class Random {
  constructor (seed) {
    this.state = Math.imul(seed, 2654435761) >>> 0 || 1
  }

  next () {
    let x = this.state
    x ^= x << 13
    x ^= x >>> 17
    x ^= x << 5
    this.state = x >>> 0
    return this.state
  }

  below (limit) {
    return this.next() % limit
  }
}

function content (seed, size) {
  const random = new Random(seed)
  return Uint8Array.from({ length: size }, () => random.next() >>> 24)
}

function file (random, options) {
  const chunks = random.below(options.width * options.width + 2)
  const size = Math.max(0, chunks * options.chunk + random.below(3) - 1)
  return content(random.next(), size)
}

// A few entries per directory, down to four levels.
function * tree (random, path, depth, options) {
  const count = random.below(6) + (depth === 0 ? 1 : 0)
  if (count === 0) {
    yield { path }
  }
  for (let index = 0; index < count; index++) {
    const name = names[random.below(names.length)] + index
    const below = path === '' ? name : `${path}/${name}`
    const kind = random.below(8)
    if (kind < 2 && depth < 4) {
      yield * tree(random, below, depth + 1, options)
    } else if (kind === 2) {
      yield { path: below, link: `../${name}` }
    } else {
      yield { path: below, content: file(random, options) }
    }
  }
}

// Many files of one byte in a single directory.
function * many (random, options) {
  for (let index = 0; index < options.entries; index++) {
    yield { path: `${index}-${names[random.below(names.length)]}`, content: Uint8Array.of(random.next() >>> 24) }
  }
}

async function cid (source, options) {
  const { profile, chunk, width, limit } = options
  const settings = {
    ...profiles[profile],
    chunker: fixedSize({ chunkSize: chunk }),
    layout: balanced({ maxChildrenPerNode: width }),
    shardSplitThresholdBytes: limit,
    wrapWithDirectory: options.shape !== 'file'
  }
  let root
  for await (const entry of importer(source, new BlackHoleBlockstore(), settings)) {
    root = entry
  }
  return root.cid.toString()
}

function cases () {
  const found = []
  const ids = Object.keys(profiles)
  const limit = 256 * 1024
  for (let seed = 1; seed <= 240; seed++) {
    const width = [2, 3, 4, 7][seed % 4]
    found.push({ shape: 'tree', seed, profile: ids[seed % 3], chunk: 16 + seed % 50, width, limit })
  }
  for (let seed = 1; seed <= 60; seed++) {
    // Around a limit of 2,000 bytes for small counts, and several levels of shards for large ones.
    const entries = seed <= 45 ? 20 + seed : 300 * (seed - 44)
    found.push({ shape: 'many', seed, profile: ids[seed % 3], chunk: 64, width: 4, limit: 2000, entries })
  }
  // Real chunks: around a chunk, and around a full row.
  for (const [profile, chunk, width] of [['kubo-cid-v1', 262144, 174], ['unixfs-v1-2025', 1048576, 1024], ['unixfs-v0-2015', 262144, 174]]) {
    for (const size of [0, 1, chunk - 1, chunk, chunk + 1]) {
      found.push({ shape: 'file', seed: 1, profile, chunk, width, limit, size })
    }
  }
  for (const size of [174 * 262144, 174 * 262144 + 1]) {
    found.push({ shape: 'file', seed: 1, profile: 'kubo-cid-v1', chunk: 262144, width: 174, limit, size })
  }
  return found
}

const lines = []
for (const options of cases()) {
  const random = new Random(options.seed)
  const sources = {
    tree: () => tree(random, '', 0, options),
    many: () => many(random, options),
    file: () => [{ path: 'file', content: content(options.seed, options.size) }]
  }
  lines.push(JSON.stringify({ ...options, cid: await cid(sources[options.shape](), options) }))
}
writeFileSync(process.argv[2], `[\n${lines.join(',\n')}\n]\n`)
