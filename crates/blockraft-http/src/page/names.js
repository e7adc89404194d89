// What has a name that outlasts its CID: the mutable folders, and the references.

import { addressOf, button, byId, element, failure, renew, visible } from './elements.js'
import { call, lines, send } from './server.js'

const SHOWN = 100
const FOLDER = 1

export async function showFolders () {
  const place = byId('folders')
  try {
    const root = await (await call('files/stat', { arg: '/' })).json()
    if (!root.Blocks) {
      renew(place, element('p', { className: 'quiet' }, 'MFS is empty. Try ipfs add --to-files / FILE.'))
      return
    }
    const { found, more } = await lines('ls', { arg: root.Hash, stream: true }, SHOWN)
    const entry = ({ Name: name, Type: type }) => element('li', {},
      element('a', { href: addressOf([root.Hash, name]), className: type === FOLDER ? 'folder' : 'file' }, visible(name)))
    renew(place,
      element('ul', { className: 'pins' }, ...found.flatMap((line) => line.Objects[0].Links).map(entry)),
      element('div', { className: 'row' },
        element('a', { className: 'button', href: addressOf([root.Hash]) }, more ? 'Open all entries' : 'Open the root'),
        button('Refresh', showFolders, { ariaLabel: 'Refresh MFS' })))
  } catch (error) {
    renew(place, failure(error, showFolders))
  }
}

/** Shows a further page behind the references that are `known`. */
export async function showReferences (known = [], after = null) {
  const place = byId('references')
  try {
    const { references, next } = await (await send(after === null ? '/references' : `/references?${new URLSearchParams({ after })}`)).json()
    const all = [...known, ...references]
    if (next !== null && !references.length) return await showReferences(all, next)
    const reference = ({ name, cid }) => element('li', {}, element('div', {},
      element('a', { href: addressOf([cid]) }, visible(name)),
      element('span', { className: 'cid quiet small block' }, cid)))
    renew(place,
      all.length
        ? element('ul', { className: 'pins' }, ...all.map(reference))
        : element('p', { className: 'quiet' }, 'No references yet.', element('span', { className: 'common' }, ' Try blockraft add DIRECTORY --ref NAME.')),
      next === null ? null : button('Show more references', () => showReferences(all, next)))
  } catch (error) {
    renew(place, failure(error, () => showReferences()))
  }
}
