// Writes random values with the bytes and CIDs that the JavaScript packages of IPLD give them, and some CAR files.
//
//   npm ci --ignore-scripts && npm run generate
//
// The same seed gives the same file. The Rust tests read the committed file and need no Node.

import { writeFileSync } from 'node:fs'
import { CarWriter } from '@ipld/car'
import * as dagCbor from '@ipld/dag-cbor'
import * as dagJson from '@ipld/dag-json'
import * as dagPb from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import * as raw from 'multiformats/codecs/raw'
import { sha256 } from 'multiformats/hashes/sha2'

const SEED = 20260101
const VALUES = 300
const NODES = 60
const CARS = 6

// mulberry32: small, and the same everywhere.
let state = SEED
function random () {
  state = (state + 0x6d2b79f5) | 0
  let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
  mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
  return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
}

const below = (count) => Math.floor(random() * count)
const pick = (choices) => choices[below(choices.length)]
const times = (count, make) => Array.from({ length: count }, make)
const bytes = (count) => Uint8Array.from(times(count, () => below(256)))
const hex = (value) => Buffer.from(value).toString('hex')
const cidOf = async (codec, value) => CID.createV1(codec.code, await sha256.digest(value))

async function link () {
  const digest = await sha256.digest(bytes(8))
  return random() < 0.2 ? CID.createV0(digest) : CID.createV1(pick([raw.code, dagPb.code, dagCbor.code, dagJson.code]), digest)
}

// No surrogate pairs in names: JavaScript sorts names by 16-bit units, and the specification by bytes.
const name = () => times(below(8), () => pick([...'abcxyzABC019 _-.é√"\\\n'])).join('')
const text = () => times(below(20), () => pick([...'abc XYZ 019/"\\\n\t\r\b\f\u0001\u001f\u007fé√漢🦀\u2028'])).join('')

function integer () {
  const size = BigInt(below(65))
  const number = BigInt.asUintN(Number(size), BigInt('0x' + hex(bytes(8))))
  const signed = random() < 0.4 ? -number - 1n : number
  return Number.isSafeInteger(Number(signed)) ? Number(signed) : signed
}

function float () {
  const number = pick([
    () => new DataView(bytes(8).buffer).getFloat64(0),
    () => (random() - 0.5) * Number(`1e${below(50) - 25}`), // `**` rounds differently between releases of Node.js.
    () => below(1000) / 8
  ])()
  // JavaScript has no floats without a fraction: such numbers would be written as integers.
  return Number.isFinite(number) && !Number.isInteger(number) ? number : 0.5
}

async function value (depth) {
  const kind = below(depth === 0 ? 7 : 10)
  switch (kind) {
    case 0: return pick([null, true, false])
    case 1: return integer()
    case 2: return float()
    case 3: case 4: return text()
    case 5: return bytes(below(40))
    case 6: return link()
    case 7: return Promise.all(times(below(6), () => value(depth - 1)))
    default: {
      const entries = []
      for (let left = below(7); left > 0; left--) entries.push([name(), await value(depth - 1)])
      return Object.fromEntries(entries)
    }
  }
}

async function valueFixture () {
  const made = await value(4)
  const cbor = dagCbor.encode(made)
  const json = dagJson.encode(made)
  return {
    cbor: hex(cbor),
    json: new TextDecoder().decode(json),
    cborCid: (await cidOf(dagCbor, cbor)).toString(),
    jsonCid: (await cidOf(dagJson, json)).toString()
  }
}

async function nodeFixture () {
  const links = []
  for (let left = below(6); left > 0; left--) links.push({ Name: name(), Hash: await link(), Tsize: below(2 ** 40) })
  const node = dagPb.prepare(random() < 0.3 ? { Links: links } : { Data: bytes(below(30)), Links: links })
  const encoded = dagPb.encode(node)
  return {
    pb: hex(encoded),
    cid: (await cidOf(dagPb, encoded)).toString(),
    links: node.Links.map((link) => link.Hash.toString())
  }
}

async function carFixture (place) {
  const blocks = []
  for (let left = place * 3; left > 0; left--) {
    const block = bytes(below(300))
    blocks.push({ cid: await cidOf(raw, block), bytes: block })
  }
  const roots = blocks.slice(0, place).map((block) => block.cid)
  const { writer, out } = CarWriter.create(roots)
  const file = (async () => {
    const pieces = []
    for await (const piece of out) pieces.push(piece)
    return Buffer.concat(pieces)
  })()
  for (const block of blocks) await writer.put(block)
  await writer.close()
  return {
    car: hex(await file),
    roots: roots.map(String),
    blocks: blocks.map((block) => ({ cid: block.cid.toString(), bytes: hex(block.bytes) }))
  }
}

async function all (count, make) {
  const made = []
  for (let place = 0; place < count; place++) made.push(await make(place))
  return made
}

const lines = (fixtures) => '[\n' + fixtures.map((fixture) => JSON.stringify(fixture)).join(',\n') + '\n]'
const values = lines(await all(VALUES, valueFixture))
const nodes = lines(await all(NODES, nodeFixture))
const cars = lines(await all(CARS, carFixture))
writeFileSync(process.argv[2], `{"values": ${values},\n"nodes": ${nodes},\n"cars": ${cars}}\n`)
