// The browser of files: a folder in pages, with downloads. The address of the page holds the path.

import { act, addressOf, button, byId, copyButton, count, element, failure, pathOf, renew, short, size, visible } from './elements.js'
import { pinState } from './pins.js'
import { openLink, preview } from './preview.js'
import { call, lines, save } from './server.js'

const PAGE = 100
const FOLDER = 1
const FILE = 2
const SYMLINK = 4

/** The latest folder that was asked for: answers for others come too late. */
let wanted = 0

/** Shows what the page's address names. */
export async function showAddress () {
  let path
  try {
    path = location.hash.split('/').slice(1).filter(Boolean).map(decodeURIComponent)
  } catch {
    path = []
  }
  await show(path, history.state?.offset ?? 0)
}

/** Opens what a user typed: a CID, a path, or the address of a gateway. */
export function openText (text) {
  const next = addressOf(pathOf(text.trim()))
  if (location.hash === next) showAddress()
  else location.hash = next
}

async function show (path, offset) {
  const turn = ++wanted
  const browser = byId('browser')
  browser.ariaBusy = path.length > 0
  if (!path.length) {
    renew(browser, element('p', { className: 'quiet' }, 'Upload something, open a pin, or enter a CID.'))
    return
  }
  const loading = setTimeout(() => {
    if (turn === wanted) renew(browser, trail(path), element('p', { className: 'quiet' }, 'Loading…'))
  }, 150)
  let shown
  try {
    const cid = (await (await call('resolve', { arg: `/ipfs/${path.join('/')}` })).json()).Path.replace('/ipfs/', '')
    const { found, more } = await lines('ls', { arg: cid, stream: true, offset }, PAGE)
    const entries = found.flatMap((line) => line.Objects[0].Links)
    // The chunks of a file are listed without names.
    const isFile = entries.every((entry) => !entry.Name) && !offset && await hasBytes(cid)
    if (turn !== wanted) return
    byId('said').textContent = `${visible(short(path.at(-1)))}: ${isFile ? 'a file' : count(entries.length, 'entry', 'entries')}`
    shown = [trail(path), actions(path, cid, isFile, offset ? [] : entries), isFile ? null : listing(path, entries, offset, more)]
  } catch (error) {
    shown = [trail(path), failure(error, () => show(path, offset))]
  }
  clearTimeout(loading)
  if (turn !== wanted) return
  renew(browser, ...shown)
  browser.ariaBusy = false
}

/** Shows another page of a directory. The history entry keeps the page, so that Back returns to it. */
function turnTo (path, offset) {
  history.replaceState({ offset }, '')
  return show(path, offset)
}

/** A list without entries is a file or an empty folder. */
async function hasBytes (cid) {
  try {
    await (await call('cat', { arg: cid, length: 0 })).text()
    return true
  } catch (error) {
    if (/is a (directory|symlink)/.test(error.message)) return false
    throw error
  }
}

function trail (path) {
  if (path.length < 2) return null
  const steps = path.map((name, place) => {
    const isLast = place === path.length - 1
    const text = visible(place ? name : short(name))
    return element('li', {}, isLast
      ? element('span', { 'aria-current': 'page', title: visible(name) }, text)
      : element('a', { href: addressOf(path.slice(0, place + 1)), title: visible(name) }, text))
  })
  return element('nav', { 'aria-label': 'Path' }, element('ol', { className: 'trail' }, ...steps))
}

function actions (path, cid, isFile, entries) {
  const name = path.at(-1)
  // An uploaded file has a directory around it, which keeps its name.
  const previewed = !isFile && entries.length === 1 && entries[0].Type === FILE ? [...path, entries[0].Name] : path
  return element('div', { className: 'actions' },
    element('code', { className: 'cid' }, cid),
    element('div', { className: 'row' },
      button('Preview', ({ target }) => {
        target.closest('.actions').append(preview(previewed))
        target.disabled = true
      }),
      openLink(path),
      isFile ? download('cat', path, name) : download('get', path, `${name}.tar`, 'Download as .tar'),
      copyButton(cid),
      pinState(cid, path.length > 1 ? path[0] : null)))
}

const download = (what, path, name, text = 'Download', label = text) => button(text, async ({ target }) => {
  target.disabled = true
  await act(`Downloading ${visible(name)}`, () => save(what, { arg: `/ipfs/${path.join('/')}` }, name))
  target.disabled = false
}, { ariaLabel: label })

function listing (path, entries, offset, more) {
  if (!entries.length) return element('p', { className: 'quiet' }, offset ? 'No more entries.' : 'This directory is empty.')
  const rows = entries.map((entry) => {
    const below = [...path, entry.Name]
    const isFolder = entry.Type === FOLDER
    const name = element('a', { href: addressOf(below), className: isFolder ? 'folder' : 'file' }, visible(entry.Name))
    const fetched = isFolder
      ? download('get', below, `${entry.Name}.tar`, 'Download', `Download ${visible(entry.Name)} as .tar`)
      : download('cat', below, entry.Name, 'Download', `Download ${visible(entry.Name)}`)
    return element('tr', {},
      element('td', { className: 'name' }, entry.Type === SYMLINK ? `${visible(entry.Name)} → ${visible(entry.Target)}` : name),
      element('td', { className: 'number' }, isFolder || entry.Type === SYMLINK ? '' : size(entry.Size)),
      element('td', { className: 'number' }, entry.Type === SYMLINK ? null : fetched))
  })
  const head = [['Name', ''], ['Size', 'number'], ['Download', 'number unseen']]
  const table = element('table', { className: 'files' },
    element('caption', { className: 'unseen' }, `Entries ${offset + 1} to ${offset + entries.length}`),
    element('thead', {}, element('tr', {}, ...head.map(([text, className]) =>
      element('th', { scope: 'col' , className: className.includes('number') ? 'number' : '' }, element('span', { className: className.includes('unseen') ? 'unseen' : '' }, text))))),
    element('tbody', {}, ...rows))
  if (!offset && !more) return table
  const pages = element('nav', { className: 'row pages', 'aria-label': 'Directory pages' },
    button('Previous', () => turnTo(path, offset - PAGE), { disabled: !offset }),
    element('span', {}, `${(offset + 1).toLocaleString('en')} to ${(offset + entries.length).toLocaleString('en')}`),
    button('Next', () => turnTo(path, offset + PAGE), { disabled: !more }))
  return element('div', {}, table, pages)
}
