// The pins of the cluster: listed, set and removed.

import {
  act, addressOf, badge, button, byId, confirmed, count, element, failure, needs, note, pathOf, renew, short, size, span, table, visible
} from './elements.js'
import { identify, showIdentity } from './owners.js'
import { call, send } from './server.js'
import { versionsOf } from './sites.js'

const ROWS = 50
const HOLDERS_MAX = 5
const TYPING_MS = 200
const COLUMNS = ['Name', 'Owner', 'Size', 'Age', 'Expires', 'State', '']

/** The start of each page behind the first, up to the shown page. */
let trail = []
/** The query of the shown pages. */
let filter = {}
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
  if (!starts.length) filter = { search: searchText(byId('pin-search').value.trim()), stuck: byId('pin-stuck').checked }
  const isFiltered = Boolean(filter.search || filter.cid_part || filter.stuck)
  list.ariaBusy = true
  try {
    let { found, after, page } = await find(starts.at(-1), signal)
    // Names are searched first, because the node needs much longer to search all CIDs.
    if (!found.length && !starts.length && /^[a-z\d]{4,}$/i.test(filter.search)) {
      filter = { cid_part: filter.search, stuck: filter.stuck }
      ;({ found, after, page } = await find(null, signal))
    }
    const names = [...new Set(found.map((pin) => pin.reference))].filter(Boolean)
    const live = new Map(await Promise.all(names.map(async (name) => [name, (await versionsOf(name).catch(() => []))[0]?.cid])))
    signal.throwIfAborted()
    trail = starts
    summarize(page, isFiltered && `${count(found.length, 'match', 'matches')}${after || starts.length ? ' on this page' : ''}`)
    const nothing = starts.length ? 'No more pins.' : isFiltered ? 'No pin matches.' : 'Nothing is pinned yet. Files that you upload here are pinned automatically.'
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

/** The CID of a path or a gateway URL, the start of a shortened CID, or else the text itself. */
function searchText (text) {
  const [root = ''] = pathOf(text)
  return /^[a-z\d]{46,}$/i.test(root) ? root : text.replace(/^(?:\/ipfs\/(\w+)\/?|(\w{10})…\w{6})$/, '$1$2')
}

const readPage = async (query, after, signal) =>
  (await send(`/page/pins?${new URLSearchParams(after ? { ...query, after } : query)}`, { signal })).json()

/** Enough pins for a page of the list. The node looks at a bounded number of pins for each response. */
async function find (after, signal) {
  const found = []
  for (;;) {
    const page = await readPage(filter, after, signal)
    signal.throwIfAborted()
    showIdentity(page)
    found.push(...page.pins)
    after = page.next
    if (!after || found.length >= ROWS) return { found, after, page }
  }
}

function summarize ({ total, unfinished, owner }, matches) {
  const text = [
    matches,
    total != null && `${count(total, 'pin')}${matches ? ' in total' : ''}`,
    unfinished && `${unfinished.toLocaleString('en')} incomplete`,
    owner && `${owner.name} uses ${size(owner.used)}${owner.quota == null ? '' : ` of ${size(owner.quota)}`}`
  ].filter(Boolean).join(' · ')
  if (byId('pin-summary').textContent !== text) byId('pin-summary').textContent = text
}

function row ({ id, cid, type, name, owner, bytes, created, expires, state, reason, reference }, live) {
  const now = Date.now() / 1000
  const title = visible(reference ?? (name || cid))
  const cell = (value, shown = String) => value == null ? '–' : shown(value)
  const remove = () => unpin(name ? title : short(cid), [name && title, owner && `owned by ${owner}`, cid].filter(Boolean).join(' '), 'Only this pin will be removed.',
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
    reference == null ? button('Unpin', remove, { className: needs('pin'), ariaLabel: `Unpin ${title}` }) : note('Used by a reference')
  ]
}

/** Asks before `remove` runs. */
async function unpin (title, what, extent, remove) {
  byId('unpin-text').textContent = what
  byId('unpin-extent').textContent = extent
  if (!await confirmed('unpin-dialog')) return
  await change(`Unpinning ${title}`, remove, `Unpinned ${title}.`)
}

/** Runs `work`, and then renews whatever shows pins. */
async function change (doing, work, result) {
  if (!await act(doing, () => work().then(() => result))) return
  if (byId('pins-view').hidden) identify().catch(() => {})
  else showPins(trail)
  document.dispatchEvent(new Event('pins-changed'))
}

/** The pins of a CID, in either CID version. A search lists them first, and then the pins whose names contain the CID. */
async function pinsOf (cid) {
  const found = []
  for (let after = null; ;) {
    const { pins, next, owner } = await readPage({ search: cid }, after)
    const ofRoot = pins.filter((pin) => pin.cid === cid || !pin.name.toLowerCase().includes(cid.toLowerCase()))
    found.push(...ofRoot.map((pin) => ({ ...pin, isOwn: pin.owner === (owner?.name ?? null) && pin.reference == null })))
    if (!next || ofRoot.length < ROWS) return found
    after = next
  }
}

const protects = ({ type, state }) => type === 'recursive' && state === 'pinned'

/** Says what protects a CID, which may lie in the directory `root`, and offers to pin it or to remove the caller's own pins. */
export function pinState (cid, root) {
  const place = element('span', { className: 'row', ariaBusy: true })
  Promise.all([pinsOf(cid), root ? pinsOf(root) : []])
    .then(([pins, above]) => place.append(...pinParts(cid, pins.filter(protects), above.some(protects) && root).filter(Boolean)))
    .catch((error) => place.append(failure(new Error(`Can’t tell whether this is pinned: ${error.message}`))))
    .finally(() => { place.ariaBusy = false })
  return place
}

function pinParts (cid, pins, pinnedRoot) {
  const holders = new Set(pins.filter(({ isOwn }) => !isOwn).map(({ owner, reference }) => reference == null ? owner : `the reference ${reference}`))
  const others = visible([...holders].slice(0, HOLDERS_MAX).join(', ')) + (holders.size > HOLDERS_MAX ? ' and others' : '')
  const control = (text, onclick) => button(text, async ({ target }) => {
    target.disabled = true
    await onclick()
    target.disabled = false
  }, { className: needs('pin') })
  if (pins.some(({ isOwn }) => isOwn)) {
    const extent = `Only your own pins of this CID will be removed.${others && ` It stays pinned by ${others}.`}`
    return [mark('Pinned'), control('Unpin', () => unpin(short(cid), cid, extent, () => call('pin/rm', { arg: cid })))]
  }
  const state = others ? mark(`Pinned by ${others}`) : pinnedRoot && mark('Pinned with ', element('a', { href: addressOf([pinnedRoot]) }, 'its directory'))
  return [state, control(state ? 'Add a separate pin' : 'Pin', () => change(`Pinning ${short(cid)}`, () => call('pin/add', { arg: cid })))]
}

const mark = (...parts) => element('span', { className: 'state good' }, ...parts)
