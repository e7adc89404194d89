// The overview, renewed every two seconds. The node judges the cluster's health; this page only shows the verdict.

import { bucketParts } from './bucket.js'
import { ago, byId, count, date, element, figure, isOwner, note, notice, size, withCode } from './elements.js'
import { graphs, recordActivity, recordLag } from './graphs.js'
import { memberTable, nameOf } from './members.js'
import { identify } from './owners.js'
import { send } from './server.js'
import { swarmParts } from './swarm.js'

const PAUSE_MS = 2000
/** The node itself waits for members that don't respond. */
const SLOW_MS = 10_000
/** Longer than the node waits for a quorum to check a token, so that its own diagnosis arrives. */
const TIMEOUT_MS = 45_000
const SILENT = ['This node hasn’t responded yet.', 'It may be overloaded, or be waiting for a quorum to check your token.']
const DAYS_MIN = 90
/** As in the alert BlockraftBackupOld. */
const BACKUP_SECONDS_MAX = 36 * 3600
const RESUME_EXPIRY = 'Check `blockraft pin ls --overdue`, and renew the pins that you need. Then run ' +
  '`blockraft config set pin_expiry_paused false`, which unpins all that are still overdue.'

/** Each verdict has its own title and symbol, so that colour is never the only difference. */
const LOOKS = new Map([
  ['healthy', { kind: 'healthy', title: 'Healthy', symbol: '✓' }],
  ['degraded', { kind: 'degraded', title: 'Degraded', symbol: '!' }],
  ['no quorum', { kind: 'no-quorum', title: 'No quorum', symbol: '✕' }]
])
const UNKNOWN = { kind: 'unknown', title: 'Health unknown', symbol: '?' }

let tellGateway
/** Resolves to the gateway's URL, or to null if links can't use the gateway. */
export const gateway = new Promise((resolve) => { tellGateway = resolve })

export async function watch () {
  const read = async (path) => (await send(path, { timeout: TIMEOUT_MS })).json()
  let identified = null
  let hasFailed = false
  // An owner may see nothing of the whole cluster.
  while (!isOwner()) {
    if (!document.hidden) {
      // A failure leaves a gap in the graphs, and the overview reports the cause.
      const sampled = read('/page/activity').then(recordActivity, () => {})
      // The node's last diagnosis says more than a guess.
      const slow = setTimeout(() => { if (!hasFailed) lost(SILENT) }, SLOW_MS)
      try {
        show(await read('/overview'))
        hasFailed = false
        // The token's scope needs a quorum, which the overview must not wait for.
        identified ??= identify().catch(() => { identified = null })
      } catch (refused) {
        // A tenant is always refused here, so what matters is why its own data can't be read.
        const error = refused.status === 403 ? await identify().then(() => refused, (cause) => cause) : refused
        hasFailed = true
        lost(error.name === 'TimeoutError'
          ? ['This node is responding too slowly.', 'Check its disk and its load, or open the page of another member.']
          : [sentence(error.message), 'Retrying automatically.'])
      }
      clearTimeout(slow)
      await sampled
      replace(byId('graphs'), graphs())
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}

function show (state) {
  tellGateway(state.gateway)
  const own = nameOf(state.members.find((member) => member.node === state.node) ?? state)
  byId('node-name').textContent = `${own} · ${state.release}`
  document.title = `blockraft · ${own}`
  const { verdict, detail, tolerates, problems, next_step: nextStep } = state.health
  // The detail says the same as the other fields, in one paragraph.
  showVerdict(LOOKS.get(verdict) ?? UNKNOWN, !problems.length ? [element('p', {}, ...withCommands(detail))] : [
    element('p', { className: 'tolerates' }, verdict === 'no quorum'
      ? 'The cluster can’t accept writes'
      : `Tolerates ${tolerates || 'no'} more voter failure${tolerates === 1 ? '' : 's'}`),
    element('ul', {}, ...problems.map(({ text }) => element('li', {}, ...withCommands(text)))),
    nextStep ? element('p', { className: 'next-step' }, element('strong', {}, 'Next step: '), ...withCommands(nextStep), '.') : null
  ])
  replace(byId('problems'), noticesOf(state).map(notice))
  replace(byId('members'), [memberTable(state)])
  replace(byId('summary'), [
    tile('Stored', size(state.bytes), count(state.blocks, 'block')),
    state.last_backup == null
      ? tile('Last backup', 'none yet', 'Run: blockraft backup create')
      : tile('Last backup', ago(state.last_backup), date(state.last_backup)),
    tile('Pin expiry', state.pin_expiry_paused ? element('span', { className: 'warn' }, 'paused') : 'running'),
    tile('Catalog alarm', state.catalog_alarm ? element('span', { className: 'bad' }, 'raised') : 'none')
  ])
  recordLag(state.members.map((member) => [nameOf(member), member.report?.lag]))
  showSection('swarm', state.swarm, swarmParts)
  showSection('bucket', state.bucket, bucketParts)
}

const tile = (name, value, detail) => figure(name, element('span', {}, value, note(detail)))

const capitalized = (text) => text.replace(/^[a-z]+(?= )/, (word) => word[0].toUpperCase() + word.slice(1))

const sentence = (text) => capitalized(text.trim()).replace(/(?<![.!?])$/, '.')

/** The node's text with a capital letter, and with the commands that it quotes as code. */
const withCommands = (text) => withCode(capitalized(text))

function showVerdict ({ kind, title, symbol }, parts) {
  const mark = () => element('span', { className: 'symbol', ariaHidden: 'true' }, symbol)
  byId('health').className = `health ${kind}`
  replace(byId('health'), [element('a', { href: '#overview' }, mark(), title)])
  byId('overview-view').dataset.verdict = kind
  byId('verdict').className = `verdict ${kind}`
  replace(byId('verdict'), [mark(), element('div', {}, element('h2', {}, title), ...parts)])
}

function lost ([fact, advice]) {
  showVerdict(UNKNOWN, [element('p', {}, 'This node didn’t report the cluster’s state. Anything shown below is out of date.')])
  replace(byId('problems'), [notice([fact, advice])])
}

/** A section exists only while the node tells facts for it. */
function showSection (id, facts, partsOf) {
  if (!facts) return byId(id)?.remove()
  if (!byId(id)) byId('activity').after(element('section', { id, className: id, 'aria-labelledby': `${id}-title` }))
  replace(byId(id), [...partsOf(facts), ...facts.problems.map(notice)])
}

/** Alarms and reminders for all views, as pairs of a fact and advice. They don't change the verdict. */
function noticesOf (state) {
  const notices = []
  if (state.catalog_alarm) notices.push(['Catalog alarm.', ...withCommands(state.catalog_alarm)])
  if (state.pin_expiry_paused) {
    notices.push(['Pin expiry is paused, so expired pins are kept.', ...withCommands(RESUME_EXPIRY)])
  }
  if (state.last_backup != null && Date.now() / 1000 - state.last_backup > BACKUP_SECONDS_MAX) {
    notices.push(['The last backup is more than 36 hours old.', ...withCommands('Check the job that runs `blockraft backup create`.')])
  }
  if (state.backup_lacks_keys) {
    notices.push(['The last backup lacks IPNS or peer keys.', ...withCommands('Run `blockraft backup create` with an encryption key while all members are up.')])
  }
  if (state.insecure) {
    notices.push(['Authentication is off: anyone who can reach this node can read, write and delete data.', 'Use a certificate and tokens, and remove http_insecure from blockraft.toml.'])
  }
  for (const [end, whose, how] of [
    [state.certificate_ends, 'This node’s certificate', 'blockraft members renew'],
    [state.authority_ends, 'The cluster’s CA certificate', 'blockraft authority renew']
  ]) {
    const days = end == null ? Infinity : Math.floor((end - Date.now() / 1000) / 86_400)
    if (days < DAYS_MIN) notices.push([days < 0 ? `${whose} has expired.` : `${whose} expires in ${count(days, 'day')}.`, ...withCommands(`Run \`${how}\`.`)])
  }
  return notices
}

/** Changes nothing that looks the same, since screen readers read every change aloud. */
function replace (parent, children) {
  const fresh = element(parent.tagName, {}, ...children)
  if (fresh.innerHTML !== parent.innerHTML) parent.replaceChildren(...fresh.childNodes)
}
