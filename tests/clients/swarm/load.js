// Loads one node with wrong blocks, oversized messages and twenty readers, one of them stalled, all at once.
// Usage: node load.js API ADDRESS LIST, where the file LIST has the CIDs of shared raw blocks.
import assert from 'node:assert/strict'
import { createHash, randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'

import { multiaddr } from '@multiformats/multiaddr'
import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'

import { PROTOCOL, blocksOf, framed, hasWants, messages, number, rawBlock, wants } from './bitswap.js'
import { peer } from './peer.js'

const READERS = 19
const BLOCKS_EACH = 64
const BAD_MESSAGES_MIN = 20
const MIB = 1 << 20

const [api, address, list] = process.argv.slice(2)
const cids = readFileSync(list, 'utf8').split('\n').map((cid) => CID.parse(cid))
let isReading = true

// A connected peer. `take` gets each stream that the node opens.
async function speaker(take, options) {
  const libp2p = await peer(options)
  const failed = (stream) => (error) => stream.abort(error)
  await libp2p.handle(PROTOCOL, (stream) => void take(stream).catch(failed(stream)), { maxInboundStreams: 1024 })
  await libp2p.dial(multiaddr(address))
  const send = async (chunks) => {
    const stream = await libp2p.dialProtocol(multiaddr(address), PROTOCOL)
    for (const chunk of chunks) if (!stream.send(chunk)) await stream.onDrain()
    await stream.close()
  }
  return { libp2p, send }
}

// Wants every block, and reads nothing from the node's stream. Only a paused stream applies backpressure.
async function stall() {
  const answered = Promise.withResolvers()
  const { send } = await speaker(async (stream) => {
    stream.pause()
    answered.resolve()
  })
  await send([wants(cids)])
  await answered.promise
}

async function read(place) {
  const own = Array.from({ length: Math.min(BLOCKS_EACH, cids.length) }, (_, at) => cids[(place * 23 + at) % cids.length])
  const missing = new Set(own.map((cid) => Buffer.from(cid.multihash.digest).toString('hex')))
  const complete = Promise.withResolvers()
  const { send } = await speaker(async (stream) => {
    for await (const message of messages(stream)) {
      for (const block of blocksOf(message)) missing.delete(createHash('sha256').update(block).digest('hex'))
      if (missing.size === 0) complete.resolve()
    }
  })
  await send([wants(own)])
  await complete.promise
  return own.length
}

// Poses as the origin of a pin, and sends other bytes: after the node's want, and then again and again.
async function lie() {
  const asked = Promise.withResolvers()
  const take = async (stream) => {
    for await (const message of messages(stream)) if (hasWants(message)) asked.resolve()
  }
  const { libp2p, send } = await speaker(take, { listen: ['/ip4/127.0.0.1/tcp/0'] })
  const cid = CID.createV1(0x55, await sha256.digest(randomBytes(100))).toString()
  const { requestid } = await pins('', { method: 'POST', body: JSON.stringify({ cid, origins: libp2p.getMultiaddrs() }) })
  await asked.promise
  const sent = await repeat(send, () => [rawBlock(randomBytes(MIB))])
  assert.notEqual((await pins(`/${requestid}`)).status, 'pinned', 'a wrong block completed a pin')
  return sent
}

// By turns: a whole message of 5 MiB, the start of a message of 1 GiB, and bytes that are no message.
async function exceed() {
  const { send } = await speaker(async () => {})
  const filling = Buffer.alloc(MIB, 0xff)
  const kinds = [[rawBlock(Buffer.alloc(5 * MIB))], [number(1024 * MIB), ...Array(8).fill(filling)], [framed(filling)]]
  return repeat(send, (count) => kinds[count % kinds.length])
}

// Sends for as long as the readers read. The node may reset such a stream, or stop reading it.
async function repeat(send, chunks) {
  let count = 0
  for (; isReading || count < BAD_MESSAGES_MIN; count++) {
    await Promise.race([send(chunks(count)).catch(() => {}), new Promise((resolve) => setTimeout(resolve, 1000))])
    await new Promise(setImmediate)
  }
  return count
}

async function pins(path, options) {
  const headers = { authorization: 'Bearer any', 'content-type': 'application/json' }
  const response = await fetch(`${api}/pins${path}`, { headers, ...options })
  assert.ok(response.ok, `/pins${path} answers ${response.status}`)
  return response.json()
}

setTimeout(() => assert.fail(isReading ? 'the readers are still waiting' : 'the node never asked the origin'), 240_000)
await stall()
const reading = Promise.all(Array.from({ length: READERS }, (_, place) => read(place))).finally(() => (isReading = false))
const [blocks, wrong, bad] = await Promise.all([reading, lie(), exceed()])
const metrics = await (await fetch(`${api}/metrics`)).text()
const stalled = metrics.match(/^blockraft_swarm_served_blocks_total\S* (\d+)/m)[1] - READERS * blocks[0]
assert.ok(stalled < cids.length, `the stalled reader took ${stalled} blocks`)
console.log(`ok ${READERS} readers got ${blocks[0]} blocks each, and the stalled one at most ${stalled} of ${cids.length}`)
console.log(`ok meanwhile, peers began to send ${wrong} wrong blocks and ${bad} oversized or malformed messages`)
process.exit(0)
