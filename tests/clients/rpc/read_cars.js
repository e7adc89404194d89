// Reads a gateway's CAR files with IPLD's JavaScript packages: node read_cars.js http://127.0.0.1:8080 LIST
//
// Each line of the list has a CID. Its CAR file must contain the whole DAG, and nothing else.

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'

import { CarReader } from '@ipld/car'
import * as dagPB from '@ipld/dag-pb'
import { sha256 } from 'multiformats/hashes/sha2'

const [gateway, list] = process.argv.slice(2)
if (!list) {
  console.error('usage: node read_cars.js http://HOST:PORT LIST')
  process.exit(2)
}

const get = async (path) => {
  const answer = await fetch(`${gateway}/ipfs/${path}`, { signal: AbortSignal.timeout(30_000) })
  const bytes = new Uint8Array(await answer.arrayBuffer())
  assert.equal(answer.status, 200, `${path}: ${answer.status} ${Buffer.from(bytes.subarray(0, 500))}`)
  return bytes
}
const verify = async (cid, bytes) => {
  assert.deepEqual((await sha256.digest(bytes)).bytes, cid.multihash.bytes, `the block of ${cid} has other bytes`)
}

const check = async (cid) => {
  const car = await CarReader.fromBytes(await get(`${cid}?format=car`))
  assert.deepEqual((await car.getRoots()).map(String), [cid])
  const [found, wanted] = [new Set(), new Set([cid])]
  for await (const block of car.blocks()) {
    await verify(block.cid, block.bytes)
    found.add(block.cid.toString())
    if (block.cid.code === dagPB.code) dagPB.decode(block.bytes).Links.forEach(({ Hash }) => wanted.add(Hash.toString()))
  }
  assert.deepEqual([...found].sort(), [...wanted].sort())
}

const lines = readFileSync(list, 'utf8').trim().split('\n').map((line) => JSON.parse(line))
let failed = 0
for (const { cid } of lines) {
  try {
    await check(cid)
  } catch (error) {
    failed++
    console.log(`FAILED  ${cid}: ${error.message}`)
  }
}
console.log(`${failed ? 'FAILED ' : 'ok     '} ${lines.length} CAR files`)
process.exit(failed ? 1 : 0)
