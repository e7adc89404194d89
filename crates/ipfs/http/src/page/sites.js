// Sites and other references, with preview, history and rollback.

import { act, addressOf, ago, badge, button, byId, confirmed, element, failure, isOwner, needs, note, renew, short, showFailure, table, visible } from './elements.js'
import { identify } from './owners.js'
import { openLink, preview } from './preview.js'
import { send } from './server.js'

const routeOf = (name) => `/references/${encodeURIComponent(name)}`

export const versionsOf = async (name) => (await (await send(routeOf(name))).json()).versions

/** The number of the latest call: responses to earlier ones are dropped. */
let wanted = 0
let pages = 1
let shownName

/** Lists the references, sites first, and shows the `chosen` one or the first. */
export async function showSites (chosen) {
  const turn = ++wanted
  let place = byId('references')
  try {
    const { all, more } = await list()
    if (turn !== wanted) return
    const name = shownName = chosen || all[0]?.name
    renew(place,
      all.length
        ? element('ul', { className: 'choices' }, ...all.map((reference) => choice(reference, name)))
        : element('p', { className: 'quiet' }, 'No references yet.', element('span', { className: 'common' }, ' Try blockraft add DIRECTORY --ref NAME.')),
      more && button('Show more references', () => { pages++; showSites(chosen) }))
    place = byId('site')
    const host = all.find((reference) => reference.name === name)?.hosts[0]
    const parts = name ? details(name, host, await versionsOf(name)) : []
    if (turn === wanted) renew(place, ...parts)
  } catch (error) {
    if (turn === wanted) renew(place, failure(error, () => showSites(chosen)))
  }
}

async function list () {
  const all = []
  let [after, left] = [null, pages]
  do {
    const { references, next } = await (await send(`/references?${new URLSearchParams(after ? { after } : {})}`)).json()
    all.push(...references)
    after = next
    // Reserved references are left out, so a page can be short or empty before the end.
    if (references.length) left--
  } while (after && left)
  return { all: all.sort((one, other) => !one.hosts.length - !other.hosts.length), more: Boolean(after) }
}

const choice = ({ name, hosts }, chosen) => element('li', {},
  element('a', { href: `#sites/${encodeURIComponent(name)}`, ariaCurrent: name === chosen ? 'true' : null }, visible(name)),
  note(hosts.join(', ') || 'no host name'))

function details (name, host, versions) {
  const live = versions[0].cid
  const shown = element('div', {}, preview([live]))
  const show = (cid) => {
    renew(shown, preview([cid]))
    shown.scrollIntoView({ block: 'nearest' })
  }
  const row = ({ cid, time, pinned }, at) => [
    [element('a', { className: 'cid', href: addressOf([cid]), title: cid }, short(cid)),
      at ? null : badge('live', 'good'), pinned ? null : badge('not pinned', 'warn')],
    time == null ? '–' : ago(time),
    element('div', { className: 'row' },
      button('Preview', () => show(cid)), openLink([cid], cid === live ? host : null),
      cid === live ? null : button('Roll back', () => rollBack(name, cid, live), { className: needs(isOwner() ? 'write' : 'admin') }))
  ]
  return [element('h2', {}, visible(name)), shown, element('h3', {}, 'History'), table('history', ['Version', 'Deployed', ''], versions.map(row))]
}

async function rollBack (name, cid, expect) {
  byId('rollback-text').textContent = `${visible(name)} will point to ${cid} on all nodes.`
  if (!await confirmed('rollback-dialog')) return
  await act(`Rolling back ${visible(name)}`, async () => {
    try {
      // With `expect`, a deploy that the user hasn't seen is never overwritten.
      const { warnings } = await (await send(`${routeOf(name)}?${new URLSearchParams({ cid, expect })}`, { method: 'PUT' })).json()
      for (const warning of warnings) showFailure(new Error(warning))
    } catch (error) {
      if (error.status === 412) {
        await refresh(name)
        throw new Error('Someone else has deployed in the meantime, so nothing was changed. Check the history, and try again.')
      }
      // The node would name a missing block, which the history doesn't show.
      if (error.status === 409 || error.isAbsent) {
        throw new Error(`The cluster no longer has all of version ${short(cid)}, so nothing was changed. Upload that version again, or choose another.`)
      }
      throw error
    }
    await refresh(name)
    return `${visible(name)} now points to ${short(cid)}.`
  })
}

/** Shows the history anew, unless the user has chosen another reference meanwhile. */
async function refresh (name) {
  if (isOwner()) identify().catch(() => {})
  if (name === shownName) await showSites(name)
}
