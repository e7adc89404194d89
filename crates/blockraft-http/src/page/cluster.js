// Members, lag and space, asked for every two seconds, and what an operator should do about trouble.

import { bucketParts } from './bucket.js'
import { ago, badge, byId, count, element, figure, isOwner, note, size, table, visible } from './elements.js'
import { identify } from './owners.js'
import { send } from './server.js'
import { swarmParts } from './swarm.js'

const PAUSE_MS = 2000
const PATIENCE_MS = 5000
const DAYS_MIN = 90
/** As in the alert BlockraftBackupOld. */
const BACKUP_SECONDS_MAX = 36 * 3600
const COLUMNS = ['Member', 'State', 'Role', 'Version', 'Round trip', 'Lag (entries)']

let tellGateway
/** Resolves to the gateway's URL, or to null if links can't use the gateway. */
export const gateway = new Promise((resolve) => { tellGateway = resolve })

export async function watch () {
  // An owner may see nothing of the whole cluster.
  while (!isOwner()) {
    if (!document.hidden) {
      try {
        const answer = await send('/overview', { timeout: PATIENCE_MS })
        show(await answer.json())
      } catch (error) {
        if (error.status === 403) await identify().catch(() => {})
        lost(error)
      }
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}

function show (state) {
  tellGateway(state.gateway)
  const own = nameOf(state.members.find((member) => member.node === state.node) ?? state)
  byId('node-name').textContent = `${own} · ${state.release}`
  document.title = `blockraft · ${own}`
  const away = state.members.filter((member) => !member.connected)
  const problems = problemsOf(state, away)
  const answering = state.members.length - away.length
  health(problems.length ? 'trouble' : 'good', away.length
    ? `${answering} of ${count(state.members.length, 'member')} reachable`
    : problems.length ? 'Needs attention' : state.members.length === 1 ? 'Single node running' : `All ${state.members.length} members reachable`)
  tell(problems)
  const leader = state.members.find((member) => member.node === state.leader)
  replace(byId('summary'), [
    tile('Members', `${answering} of ${state.members.length} up`, leader ? `Leader: ${nameOf(leader)}` : 'No leader'),
    tile('Stored', size(state.bytes), count(state.blocks, 'block')),
    tile('Free space', size(state.free_bytes), 'on this node'),
    state.last_backup == null
      ? tile('Last backup', 'none yet', 'Run: blockraft backup create')
      : tile('Last backup', ago(state.last_backup), new Date(state.last_backup * 1000).toLocaleString('en', { dateStyle: 'medium', timeStyle: 'short' }))
  ])
  replace(byId('space'), [
    figure('Block store', state.store),
    figure('Damaged copies', state.damaged.toLocaleString('en')),
    figure('Repaired copies', state.repaired.toLocaleString('en')),
    figure('Last scrub', state.last_scrub == null ? 'none yet' : ago(state.last_scrub))
  ])
  replace(byId('members'), [table('members', COLUMNS, state.members.map((member) => row(member, state)))])
  const others = state.members.length > 1 && state.leader !== state.node
  byId('lag-note').textContent = others && state.leader
    ? 'Only the leader reports the replication lag of other members.'
    : ''
  showSection('swarm', state.swarm, swarmParts)
  showSection('bucket', state.bucket, bucketParts)
}

const nameOf = ({ node, name }) => name ? visible(name) : `Node ${node}`

const tile = (name, value, detail) => figure(name, element('span', {}, value, note(detail)))

function lost (error) {
  health('bad', 'Node unreachable')
  tell([error.name === 'TimeoutError'
    ? ['This node is responding too slowly.', 'Check its disk and its load, or open the page of another member.']
    : [error.message, 'Retrying automatically.']])
}

/** A section exists only while the node tells facts for it. */
function showSection (id, facts, partsOf) {
  if (!facts) return byId(id)?.remove()
  if (!byId(id)) byId('node').after(element('section', { id, className: id, 'aria-labelledby': `${id}-title` }))
  replace(byId(id), partsOf(facts))
}

function row (member, state) {
  const isHere = member.node === state.node
  const role = member.node === state.leader ? 'leader' : member.kind
  const lag = isHere ? state.behind : member.lag_entries
  const behind = member.node === state.leader ? '0' : lag == null ? '–' : lag.toLocaleString('en')
  const bytes = lag && member.lag_bytes ? element('span', { className: 'quiet small block' }, `up to ${size(member.lag_bytes)}`) : null
  const detail = [member.name && `node ${member.node}`, member.address && visible(member.address)].filter(Boolean).join(' · ')
  return [
    [nameOf(member), isHere ? badge('this node') : null, note(detail)],
    [element('span', { className: member.connected ? 'state good' : 'state bad' }, member.connected ? 'reachable' : 'unreachable'),
      note(member.full && 'disk full', 'bad')],
    role,
    member.release ?? '–',
    member.round_trip_ms == null || !member.connected ? '–' : `${member.round_trip_ms.toFixed(1)} ms`,
    [behind, bytes]
  ]
}

/** Pairs of what is wrong and what to do. */
function problemsOf (state, away) {
  const problems = away.map((member) => [`${nameOf(member)} is unreachable.`,
    'Restart it, and it will catch up automatically. If its disk is lost, replace the member.'])
  if (!state.leader) {
    problems.unshift(['The cluster has no leader, so it can’t accept writes.',
      'An election usually takes less than a second. If this persists, start the members that are down: a quorum needs a majority of the voters.'])
  }
  const stores = {
    full: ['This node’s disk is full.', 'Delete blocks, or enlarge the disk.'],
    stalled: ['Disk writes on this node have stalled.', 'Check the disk.'],
    failed: ['A disk write on this node failed.', 'Check the disk, then restart the node. Replace the member if the disk is failing.']
  }
  if (stores[state.store]) problems.push(stores[state.store])
  for (const full of state.members.filter((member) => member.full && member.node !== state.node)) {
    problems.push([`${nameOf(full)} has a full disk.`, stores.full[1]])
  }
  if (state.unrepairable) {
    problems.push([`This node can’t find an intact copy of ${count(state.unrepairable, 'block')}.`, 'Start the members that are down, then run: blockraft scrub'])
  } else if (state.lacks_copies) {
    problems.push(['This node is repairing damaged or missing copies.', 'Keep the other members running. If this persists, run: blockraft scrub'])
  }
  problems.push(...state.bucket?.problems ?? [], ...state.swarm?.problems ?? [])
  if (state.snapshot_blocks != null) {
    problems.push([`This node is catching up: ${count(state.snapshot_blocks, 'block')} so far.`, 'Keep the other members running. For the total, run: blockraft status'])
  }
  if (state.spare_voter === false) {
    problems.push(['One more failure would stop writes until a member has caught up.', 'Start the members that are down, and don’t stop any others.'])
  }
  if (state.last_backup != null && Date.now() / 1000 - state.last_backup > BACKUP_SECONDS_MAX) {
    problems.push(['The last backup is more than 36 hours old.', 'Check the job that runs: blockraft backup create'])
  }
  if (state.insecure) {
    problems.push(['Authentication is off: anyone who can reach this node can read, write and delete data.', 'Use a certificate and tokens, and remove http_insecure from blockraft.toml.'])
  }
  if (state.lost_tail) {
    problems.push(['This node lost the latest entries of its Raft log.', 'Keep the other members running until the node has recovered them, and check the disk.'])
  }
  for (const [end, whose, how] of [
    [state.certificate_ends, 'This node’s certificate', 'blockraft members renew'],
    [state.authority_ends, 'The cluster’s CA certificate', 'blockraft authority renew']
  ]) {
    const days = end == null ? Infinity : Math.floor((end - Date.now() / 1000) / 86_400)
    if (days < DAYS_MIN) problems.push([days < 0 ? `${whose} has expired.` : `${whose} expires in ${count(days, 'day')}.`, `Run: ${how}`])
  }
  return problems
}

function health (state, text) {
  const shown = byId('health')
  if (shown.textContent !== text) shown.textContent = text
  shown.className = `health ${state}`
}

const tell = (problems) => replace(byId('problems'), problems.map(([what, advice]) =>
  element('p', { className: 'notice' }, element('strong', {}, what), ` ${advice}`)))

/** Changes nothing that looks the same, since screen readers read every change aloud. */
function replace (parent, children) {
  const fresh = element(parent.tagName, {}, ...children)
  if (fresh.innerHTML !== parent.innerHTML) parent.replaceChildren(...fresh.childNodes)
}
