// Helia reads files from each node, and then knowing only the bootstrap peer.
// Usage: node helia.js BOOTSTRAP NODE,NODE,… CID=SHA256…
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'

import { bitswap } from '@helia/block-brokers'
import { libp2pRouting } from '@helia/routers'
import { unixfs } from '@helia/unixfs'
import { Helia } from '@helia/utils'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { multiaddr } from '@multiformats/multiaddr'
import { MemoryBlockstore } from 'blockstore-core'
import { MemoryDatastore } from 'datastore-core'
import { CID } from 'multiformats/cid'

import { peer } from './peer.js'

const [bootstrap, nodes, ...files] = process.argv.slice(2)

// The package `helia` adds public bootstrap peers, routers and gateways to this class.
async function read(address, services) {
  const libp2p = await peer({ services })
  const stores = { blockstore: new MemoryBlockstore(), datastore: new MemoryDatastore() }
  const helia = new Helia({ libp2p, ...stores, blockBrokers: [bitswap()], routers: [libp2pRouting(libp2p)] })
  await helia.start()
  await libp2p.dial(multiaddr(address))
  for (const [cid, digest] of files.map((file) => file.split('='))) {
    const hash = createHash('sha256')
    for await (const bytes of unixfs(helia).cat(CID.parse(cid), { signal: AbortSignal.timeout(60_000) })) {
      hash.update(bytes)
    }
    assert.equal(hash.digest('hex'), digest, `${cid} has other bytes`)
  }
  await helia.stop()
  await libp2p.stop()
}

for (const [place, address] of nodes.split(',').entries()) {
  await read(address, {})
  console.log(`ok Helia read ${files.length} files from node ${place + 1}`)
}
const dht = kadDHT({ protocol: '/ipfs/lan/kad/1.0.0', clientMode: true, peerInfoMapper: passthroughMapper })
await read(bootstrap, { dht, ping: ping() })
console.log(`ok Helia found ${files.length} files through the DHT`)
process.exit(0)
