// The pins of the cluster: listed, set and removed.

import { addressOf, badge, button, byId, confirmed, count, element, failure, isOwner, note, renew, size, span, table, visible } from './elements.js'
import { showOwnUsage } from './owners.js'
import { call, send } from './server.js'
import { versionsOf } from './sites.js'

const ROWS = 50
const TYPING_MS = 200
const COLUMNS = ['Name', 'Owner', 'Size', 'Age', 'Expires', 'State', '']

/** The start of each page behind the first, up to the shown page. */
let trail = []
let loading = new AbortController()

export function acceptSearches () {
  let timer
  for (const type of ['input', 'submit']) {
    byId('pin-filter').addEventListener(type, (event) => {
      event.preventDefault()
      clearTimeout(timer)
      timer = setTimeout(() => showPins(), TYPING_MS)
    })
  }
}

/** Shows the page at the end of `starts`, or the newest pins. */
export async function showPins (starts = []) {
  loading.abort()
  const { signal } = loading = new AbortController()
  const list = byId('pin-list')
  const filter = { search: byId('pin-search').value, stuck: byId('pin-stuck').checked }
  list.ariaBusy = true
  try {
    const found = []
    let after = starts.at(-1)
    // The node looks at a bounded number of pins for each answer.
    do {
      const page = await (await send(`/page/pins?${new URLSearchParams(after ? { ...filter, after } : filter)}`, { signal })).json()
      summarize(page)
      found.push(...page.pins)
      after = page.next
    } while (after && found.length < ROWS)
    const names = [...new Set(found.map((pin) => pin.reference))].filter(Boolean)
    const live = new Map(await Promise.all(names.map(async (name) => [name, (await versionsOf(name).catch(() => []))[0]?.cid])))
    signal.throwIfAborted()
    trail = starts
    const nothing = starts.length ? 'No more pins.' : filter.search || filter.stuck ? 'No pin matches.' : 'Nothing is pinned yet. Files that you upload here are pinned automatically.'
    renew(list,
      found.length ? table('pin-rows', COLUMNS, found.map((pin) => row(pin, live))) : element('p', { className: 'quiet' }, nothing),
      (after || starts.length) && element('div', { className: 'row pages' },
        button('Previous pins', () => showPins(starts.slice(0, -1)), { disabled: !starts.length }),
        button('Next pins', () => showPins([...starts, after]), { disabled: !after })))
  } catch (error) {
    if (signal.aborted) return
    renew(list, failure(error, () => showPins(starts)))
  }
  list.ariaBusy = false
}

function summarize ({ total, unfinished, owner }) {
  if (owner) showOwnUsage(owner)
  const text = [
    total != null && count(total, 'pin'),
    unfinished && `${unfinished.toLocaleString('en')} incomplete`,
    owner && `${owner.name} uses ${size(owner.used)}${owner.quota == null ? '' : ` of ${size(owner.quota)}`}`
  ].filter(Boolean).join(' · ')
  if (byId('pin-summary').textContent !== text) byId('pin-summary').textContent = text
}

function row ({ id, cid, type, name, owner, bytes, created, expires, state, reason, reference }, live) {
  const now = Date.now() / 1000
  const title = visible(reference ?? (name || cid))
  const cell = (value, shown = String) => value == null ? '–' : shown(value)
  const remove = () => unpin([name && title, owner && `owned by ${owner}`, cid].filter(Boolean).join(' '), 'Only this pin will be removed.',
    () => send(`/page/pins/${id}`, { method: 'DELETE' }))
  return [
    [
      element('a', { href: addressOf([cid]), className: name ? '' : 'cid' }, title),
      live.get(reference) ? (live.get(reference) === cid ? badge('live', 'good') : badge('earlier version')) : null,
      note(name && cid, 'cid quiet'), note(type === 'direct' && 'Direct pin (this block only)'), note(reason && visible(reason), 'bad')
    ],
    cell(owner),
    cell(bytes, size),
    cell(created, () => span(now - created)),
    cell(expires, () => expires <= now ? 'expired' : `in ${span(expires - now)}`),
    element('span', { className: `state ${{ pinned: 'good', stuck: 'bad' }[state] ?? 'quiet'}` }, state),
    reference == null ? button('Unpin', remove, { ariaLabel: `Unpin ${title}` }) : note('Used by a reference')
  ]
}

/** Asks before `remove` runs. */
async function unpin (what, extent, remove) {
  byId('unpin-text').textContent = what
  byId('unpin-extent').textContent = extent
  if (!await confirmed('unpin-dialog')) return
  try {
    await remove()
  } catch (error) {
    byId(byId('pins-view').hidden ? 'browser' : 'pin-list').prepend(failure(error))
    return
  }
  await showPins(trail)
  document.dispatchEvent(new Event('pins-changed'))
}

const unpinAll = (cid) => unpin(cid,
  isOwner() ? 'All your pins of this CID will be removed.' : 'All pins of this CID will be removed, whatever their name or owner.',
  () => call('pin/rm', { arg: cid }))

/** A button that pins, or says that a pin is there. */
export function pinButton (cid) {
  const place = element('span', { ariaBusy: true })
  const set = button('Pin', async () => {
    set.disabled = true
    set.textContent = 'Pinning…'
    try {
      await call('pin/add', { arg: cid })
      place.replaceChildren(...pinned(cid))
      await showPins()
    } catch (error) {
      place.replaceChildren(failure(error))
    }
  })
  // Without the type, the node would search the graphs of all pins for the block.
  call('pin/ls', { arg: cid, type: 'recursive' }).then(() => place.replaceChildren(...pinned(cid)), () => place.replaceChildren(set))
    .finally(() => { place.ariaBusy = false })
  return place
}

const pinned = (cid) => [mark('Pinned'), ' ', button('Unpin', () => unpinAll(cid))]

const mark = (text) => element('span', { className: 'state good' }, text)
