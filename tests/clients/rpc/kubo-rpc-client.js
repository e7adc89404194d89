// Uses a node as programs in JavaScript do: node kubo-rpc-client.js http://127.0.0.1:5001
//
// Everything that the script stores is new, so any node will do. Pins are taken away at the end.

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'

import { CarReader } from '@ipld/car'
import * as dagPB from '@ipld/dag-pb'
import { create } from 'kubo-rpc-client'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'

const url = process.argv[2]
if (!url) {
  console.error('usage: node kubo-rpc-client.js http://HOST:PORT')
  process.exit(2)
}
const ipfs = create({ url })

const all = async (source) => {
  const items = []
  for await (const item of source) items.push(item)
  return items
}
const bytesOf = async (source) => Buffer.concat(await all(source))
const text = (bytes) => new TextDecoder().decode(bytes)

const steps = {
  async 'the node tells who it is' () {
    assert.match((await ipfs.version()).version, /^\d+\.\d+\.\d+/)
    assert.ok((await ipfs.id()).id.toString())
  },

  async 'blocks are put, read, measured and removed' () {
    const bytes = randomBytes(1000)
    const cid = await ipfs.block.put(bytes)
    assert.equal(cid.toString(), CID.createV1(raw.code, await sha256.digest(bytes)).toString())
    assert.deepEqual(Buffer.from(await ipfs.block.get(cid)), bytes)
    assert.equal((await ipfs.block.stat(cid)).size, 1000)
    assert.deepEqual((await all(ipfs.block.rm(cid))).map(({ error }) => error), [undefined])
    const [again] = await all(ipfs.block.rm(cid))
    assert.match(again.error.message, /could not find/)
    await assert.rejects(ipfs.block.get(cid), /could not find/)
    const old = await ipfs.block.put(dagPB.encode({ Links: [], Data: bytes }), { format: 'dag-pb', mhtype: 'sha2-256', version: 0 })
    assert.equal(old.code, dagPB.code)
    await assert.rejects(ipfs.block.put(randomBytes((2 << 20) + 1)), /produced block is over 2MiB/)
  },

  async 'an identity CID needs no block' () {
    assert.equal(text(await ipfs.block.get(CID.parse('bafkqabtimvwgy3yk'))), 'hello\n')
  },

  async 'files have the CIDs of Kubo' () {
    const { cid } = await ipfs.add('hello world')
    assert.equal(cid.toString(), 'Qmf412jQZiuVUtdgnB36FXFX7xg5V6KEbSJ4dpQuhkLyfD')
    const modern = await ipfs.add('hello world', { cidVersion: 1, rawLeaves: true })
    assert.equal(modern.cid.toString(), 'bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e')
    assert.equal(text(await bytesOf(ipfs.cat(cid))), 'hello world')
    assert.equal(text(await bytesOf(ipfs.cat(cid, { offset: 6, length: 3 }))), 'wor')
  },

  async 'a long file streams both ways' () {
    const piece = randomBytes(1 << 20)
    const heard = []
    const upload = (async function * () { for (let n = 0; n < 20; n++) yield piece })()
    const { cid, size } = await ipfs.add(upload, { progress: (bytes) => heard.push(bytes), pin: false })
    assert.ok(size > 20 << 20)
    assert.ok(heard.length > 0, 'the client heard of progress')
    let bytes = 0
    for await (const part of ipfs.cat(cid)) bytes += part.length
    assert.equal(bytes, 20 << 20)
  },

  async 'directories are added, listed and fetched' () {
    const name = randomBytes(8).toString('hex')
    const files = [{ path: 'top/a b+c.txt', content: name }, { path: 'top/below/ü.txt', content: 'b' }]
    const added = await all(ipfs.addAll(files))
    assert.deepEqual(added.map(({ path }) => path), ['top/a b+c.txt', 'top/below/ü.txt', 'top/below', 'top'])
    const top = added.at(-1).cid
    const entries = await all(ipfs.ls(top))
    assert.deepEqual(entries.map(({ name, type, size }) => [name, type, size]), [['a b+c.txt', 'file', 16], ['below', 'dir', 0]])
    assert.equal(text(await bytesOf(ipfs.cat(`/ipfs/${top}/below/ü.txt`))), 'b')
    const archive = await bytesOf(ipfs.get(top))
    assert.ok(archive.includes(name) && archive.length % 512 === 0)
    const [, wrapped] = await all(ipfs.addAll([{ path: 'x', content: name }], { wrapWithDirectory: true }))
    assert.deepEqual((await all(ipfs.ls(wrapped.cid))).map(({ name }) => name), ['x'])
    const hashed = await ipfs.add(randomBytes(10), { onlyHash: true })
    await assert.rejects(bytesOf(ipfs.cat(hashed.cid)), /could not find/)
    assert.equal((await ipfs.resolve(`/ipfs/${top}/below`)).toString(), `/ipfs/${added[2].cid}`)
    for (const { cid } of [added.at(-1), wrapped]) await ipfs.pin.rm(cid)
  },

  async 'values are put, read along paths and resolved' () {
    const leaf = await ipfs.dag.put({ number: 7, name: randomBytes(8).toString('hex') })
    const root = await ipfs.dag.put({ deep: { leaf }, list: [1, 2] }, { pin: true })
    assert.deepEqual((await ipfs.dag.get(root)).value.list, [1, 2])
    assert.equal((await ipfs.dag.get(root, { path: '/deep/leaf/number' })).value, 7)
    const place = await ipfs.dag.resolve(root, { path: '/deep/leaf/number' })
    assert.deepEqual([place.cid.toString(), place.remainderPath], [leaf.toString(), 'number'])
    assert.deepEqual((await all(ipfs.refs(root, { recursive: true }))).map(({ ref }) => ref), [leaf.toString()])
    assert.equal((await all(ipfs.pin.ls({ paths: leaf })))[0].type, `indirect through ${root}`)
    const [kept] = await all(ipfs.block.rm(leaf))
    assert.match(kept.error.message, /pinned via/)
    await ipfs.pin.rm(root)
  },

  async 'graphs travel as CAR files' () {
    const leaf = await ipfs.dag.put({ name: randomBytes(8).toString('hex') })
    const root = await ipfs.dag.put({ leaf })
    const file = await bytesOf(ipfs.dag.export(root))
    const car = await CarReader.fromBytes(file)
    assert.deepEqual((await car.getRoots()).map(String), [root.toString()])
    assert.deepEqual((await all(car.cids())).map(String), [root, leaf].map(String))
    await all(ipfs.block.rm([root, leaf]))
    await assert.rejects(bytesOf(ipfs.dag.export(root)), /could not find/)
    const [imported] = await all(ipfs.dag.import([file]))
    assert.deepEqual([imported.root.cid.toString(), imported.root.pinErrorMsg], [root.toString(), ''])
    await ipfs.pin.rm(root)
  },

  async 'pins are set, listed and taken away' () {
    const { cid } = await ipfs.add(randomBytes(300_000), { pin: false })
    await assert.rejects(all(ipfs.pin.ls({ paths: cid })), /is not pinned/)
    assert.equal((await ipfs.pin.add(cid, { recursive: false })).toString(), cid.toString())
    assert.deepEqual((await all(ipfs.pin.ls({ paths: cid }))).map(({ type }) => type), ['direct'])
    await ipfs.pin.add(cid)
    await assert.rejects(ipfs.pin.add(cid, { recursive: false }), /already pinned recursively/)
    const pins = await all(ipfs.pin.ls())
    assert.equal(pins.find((pin) => pin.cid.equals(cid)).type, 'recursive')
    const [below] = await all(ipfs.refs(cid))
    assert.equal(pins.find((pin) => pin.cid.toString() === below.ref).type, 'indirect')
    assert.equal((await ipfs.pin.rm(cid)).toString(), cid.toString())
    await assert.rejects(ipfs.pin.rm(cid), /not pinned or pinned indirectly/)
    const absent = CID.createV1(raw.code, await sha256.digest(randomBytes(8)))
    await assert.rejects(ipfs.pin.add(absent), /could not find/)
  },

  async 'the store is measured and collected' () {
    const keep = await ipfs.block.put(randomBytes(100), { pin: true })
    const loose = await ipfs.block.put(randomBytes(100))
    const stat = await ipfs.repo.stat()
    assert.ok(stat.numObjects >= 2n && stat.repoSize >= 200n)
    assert.ok((await all(ipfs.refs.local())).some(({ ref }) => ref === loose.toString()))
    const gone = (await all(ipfs.repo.gc())).map(({ cid }) => cid.toString())
    assert.ok(gone.includes(loose.toString()) && !gone.includes(keep.toString()))
    await ipfs.block.get(keep)
    await ipfs.pin.rm(keep)
    assert.ok(await ipfs.repo.version())
  }
}

let failed = 0
for (const [name, step] of Object.entries(steps)) {
  try {
    await step()
    console.log(`ok      ${name}`)
  } catch (error) {
    failed++
    console.log(`FAILED  ${name}\n${error.stack}`)
  }
}
process.exit(failed ? 1 : 0)
