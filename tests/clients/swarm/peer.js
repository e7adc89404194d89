// A libp2p peer with TCP alone, which dials only 127.0.0.1 and discovers nobody by itself.
import { noise } from '@chainsafe/libp2p-noise'
import { yamux } from '@chainsafe/libp2p-yamux'
import { identify } from '@libp2p/identify'
import { tcp } from '@libp2p/tcp'
import { createLibp2p } from 'libp2p'

// The packages use this function of Node.js 22.
Promise.withResolvers ??= () => {
  const ends = {}
  return Object.assign(ends, { promise: new Promise((resolve, reject) => Object.assign(ends, { resolve, reject })) })
}

export function peer({ listen = [], services = {} } = {}) {
  return createLibp2p({
    addresses: { listen },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionGater: { denyDialMultiaddr: (address) => !address.toString().startsWith('/ip4/127.0.0.1/tcp/') },
    connectionMonitor: { enabled: false },
    services: { identify: identify(), ...services }
  })
}
