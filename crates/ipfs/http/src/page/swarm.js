// The figures about this node's peer on the IPFS network.

import { element, figure, size } from './elements.js'

/** The children of the swarm's section. */
export const swarmParts = (swarm) => [
  element('h2', { id: 'swarm-title' }, 'IPFS network'),
  element('p', { className: 'cid quiet' }, swarm.id),
  element('dl', { className: 'figures' },
    figure('Peers', number(swarm.peers)),
    figure('DHT peers', number(swarm.dht_peers)),
    figure('Running fetches', number(swarm.fetches_running)),
    figure('Stuck fetches', number(swarm.fetches_stuck)),
    figure('Failed fetches', number(swarm.fetches_failed)),
    figure('Fetched', size(swarm.fetched_bytes)),
    figure('Served', size(swarm.served_bytes)),
    figure('Announced', number(swarm.announced)),
    figure('Announce backlog', number(swarm.announce_backlog))),
  element('p', { className: 'quiet small' }, 'Statistics for this node since it started.')
]

const number = (value) => value.toLocaleString('en')
