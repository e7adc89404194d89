// A libp2p peer with TCP alone, which dials only 127.0.0.1 and discovers nobody by itself.
import { identify } from '@libp2p/identify'
import { noise } from '@libp2p/noise'
import { tcp } from '@libp2p/tcp'
import { yamux } from '@libp2p/yamux'
import { createLibp2p } from 'libp2p'

export const peer = (options) => createLibp2p(peerConfig(options))

export function peerConfig({ listen = [], services = {} } = {}) {
  return {
    addresses: { listen },
    transports: [tcp()],
    connectionEncrypters: [noise()],
    streamMuxers: [yamux()],
    connectionGater: { denyDialMultiaddr: (address) => !address.toString().startsWith('/ip4/127.0.0.1/tcp/') },
    connectionMonitor: { enabled: false },
    services: { identify: identify(), ...services }
  }
}
