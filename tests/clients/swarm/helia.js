// Helia reads files from each node, and then knowing only the bootstrap peer.
// Usage: node helia.js BOOTSTRAP NODE,NODE,… CID=SHA256…
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'

import { withBitswap } from '@helia/bitswap'
import { withLibp2pLight } from '@helia/libp2p/light'
import { unixfs } from '@helia/unixfs'
import { kadDHT, passthroughMapper } from '@libp2p/kad-dht'
import { ping } from '@libp2p/ping'
import { multiaddr } from '@multiformats/multiaddr'
import { createHeliaLight } from 'helia'
import { CID } from 'multiformats/cid'

import { peerConfig } from './peer.js'

const [bootstrap, nodes, ...files] = process.argv.slice(2)

// Don't use `createHelia` or `withLibp2p`: they add public bootstrap peers, routers and gateways.
async function read(address, services) {
  const helia = withBitswap(withLibp2pLight(createHeliaLight(), peerConfig({ services })))
  await helia.start()
  await helia.libp2p.dial(multiaddr(address))
  for (const [cid, digest] of files.map((file) => file.split('='))) {
    const hash = createHash('sha256')
    for await (const bytes of unixfs(helia).cat(CID.parse(cid), { signal: AbortSignal.timeout(60_000) })) {
      hash.update(bytes)
    }
    assert.equal(hash.digest('hex'), digest, `${cid} has other bytes`)
  }
  await helia.stop()
}

for (const [place, address] of nodes.split(',').entries()) {
  await read(address, {})
  console.log(`ok Helia read ${files.length} files from node ${place + 1}`)
}
const dht = kadDHT({ protocol: '/ipfs/lan/kad/1.0.0', clientMode: true, peerInfoMapper: passthroughMapper })
await read(bootstrap, { dht, ping: ping() })
console.log(`ok Helia found ${files.length} files through the DHT`)
process.exit(0)
