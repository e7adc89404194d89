// Usage against quota: of all owners for an operator, and its own for an owner.

import { badge, button, byId, element, failure, isOwner, note, renew, size, table, visible } from './elements.js'
import { send } from './server.js'

const COLUMNS = ['Owner', 'Usage', 'Pins', 'Sharing', 'References']
const NEARLY_FULL = 0.9

/** The number of the latest call: responses to earlier ones are dropped. */
let wanted = 0

/** Shows a further page below the owners that are `known`. */
export async function showOwners (known = [], after = null) {
  const turn = ++wanted
  const place = byId('owner-list')
  try {
    const { owners, next } = await (await send(`/page/owners?${new URLSearchParams(after ? { after } : {})}`)).json()
    if (turn !== wanted) return
    const all = [...known, ...owners]
    renew(place,
      all.length
        ? table('owners', COLUMNS, all.map(row))
        : element('p', { className: 'quiet' }, 'No owners yet. Create a tenant with blockraft owner set NAME --quota 10GiB.'),
      next && button('Show more owners', () => showOwners(all, next)))
  } catch (error) {
    if (turn === wanted) renew(place, failure(error, () => showOwners()))
  }
}

const row = (owner) => [
  visible(owner.name),
  usage(owner),
  owner.pins.toLocaleString('en'),
  owner.may_share ? 'allowed' : '–',
  owner.references.length ? owner.references.map((name) => note(visible(name), '')) : '–'
]

function usage ({ name, used, quota }) {
  if (quota == null) return `${size(used)}, no quota`
  const share = quota ? used / quota : 1
  const kind = share >= 1 ? 'bad' : share >= NEARLY_FULL ? 'warn' : 'good'
  return element('div', { className: 'usage' },
    `${size(used)} of ${size(quota)}`,
    badge(used > quota ? 'over quota' : `${Math.floor(100 * share)} %`, kind),
    element('progress', { className: kind, value: share, ariaLabel: `Quota used by ${visible(name)}` }))
}

/** Finds out whether the token is an owner's. */
export async function identify () {
  const { owner } = await (await send('/page/pins')).json()
  if (owner) showOwnUsage(owner)
}

/** Also hides the views that the node refuses to an owner. */
export function showOwnUsage (owner) {
  byId('node-name').textContent = visible(owner.name)
  byId('own-usage').hidden = false
  renew(byId('own-usage'), usage(owner))
  if (isOwner()) return
  document.body.classList.add('owned')
  document.dispatchEvent(new Event('owner-known'))
}
