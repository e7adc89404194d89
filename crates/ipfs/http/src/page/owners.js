// Usage against quota: of all owners for an operator, who can change quotas, and its own for an owner.

import { badge, button, byId, element, failure, isOwner, needs, note, renew, showActionFailure, size, table, visible } from './elements.js'
import { send } from './server.js'

const COLUMNS = ['Owner', 'Usage', 'Pins', 'Sharing', 'References', '']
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
    const draw = () => renew(place,
      all.length
        ? table('owners', COLUMNS, all.map((owner) => row(owner, draw)))
        : element('p', { className: 'quiet' }, 'No owners yet. Create a tenant with blockraft owner set NAME --quota 10GiB.'),
      next && button('Show more owners', () => showOwners(all, next)))
    draw()
  } catch (error) {
    if (turn === wanted) renew(place, failure(error, () => showOwners()))
  }
}

const row = (owner, onChange) => [
  visible(owner.name),
  usage(owner),
  owner.pins.toLocaleString('en'),
  owner.may_share ? 'allowed' : '–',
  owner.references.length ? owner.references.map((name) => note(visible(name), '')) : '–',
  button('Change quota', () => editQuota(owner, onChange), { className: needs('admin'), ariaLabel: `Change the quota of ${visible(owner.name)}` })
]

/** The dialog stays open until the node has accepted the quota, so that a typing error can be corrected. */
function editQuota (owner, onChange) {
  const [dialog, input, save] = ['quota-dialog', 'quota', 'quota-save'].map(byId)
  byId('quota-text').textContent = `${visible(owner.name)} uses ${size(owner.used)}, and has ${owner.quota == null ? 'no quota' : `a quota of ${size(owner.quota)}`}.`
  input.value = ''
  renew(byId('quota-error'))
  byId('quota-cancel').onclick = () => dialog.close()
  input.form.onsubmit = async (event) => {
    event.preventDefault()
    const quota = input.value.trim().toLowerCase()
    Object.assign(save, { disabled: true, textContent: 'Saving…' })
    try {
      if (/^\d+$/.test(quota) && Number(quota)) throw new Error(`Add a unit, such as ${quota}GiB, or ${quota}B if you mean bytes.`)
      const query = new URLSearchParams({ owner: owner.name, quota })
      owner.quota = (await (await send(`/page/quota?${query}`, { method: 'PUT' })).json()).quota
      dialog.close()
      onChange()
    } catch (error) {
      if (dialog.open && error.status !== 401) renew(byId('quota-error'), failure(error))
      else showActionFailure(`Changing the quota of ${visible(owner.name)}`, error)
    }
    Object.assign(save, { disabled: false, textContent: 'Save' })
  }
  dialog.showModal()
}

function usage ({ name, used, quota }) {
  if (quota == null) return `${size(used)}, no quota`
  const share = quota ? used / quota : 1
  const kind = share >= 1 ? 'bad' : share >= NEARLY_FULL ? 'warn' : 'good'
  return element('div', { className: 'usage' },
    `${size(used)} of ${size(quota)}`,
    badge(used > quota ? 'over quota' : `${Math.floor(100 * share)} %`, kind),
    element('progress', { className: kind, value: share, ariaLabel: `Quota used by ${visible(name)}` }))
}

/** Finds out the token's scope, and whether it is an owner's. */
export async function identify () {
  showIdentity(await (await send('/page/pins')).json())
}

/** Takes a page of pins. Also hides the actions and views that the node would refuse. */
export function showIdentity ({ owner, scope }) {
  document.body.dataset.scope = scope
  if (!owner) return
  byId('node-name').textContent = visible(owner.name)
  byId('own-usage').hidden = false
  renew(byId('own-usage'), usage(owner))
  if (isOwner()) return
  document.body.classList.add('owned')
  document.dispatchEvent(new Event('owner-known'))
}
