// The top directory of MFS.

import { addressOf, button, byId, element, failure, renew, visible } from './elements.js'
import { call, lines } from './server.js'

const SHOWN = 100
const FOLDER = 1

/** The number of the latest call: responses to earlier ones are dropped. */
let wanted = 0

export async function showFolders () {
  const turn = ++wanted
  const place = byId('folders')
  try {
    const root = await (await call('files/stat', { arg: '/' })).json()
    if (turn !== wanted) return
    if (!root.Blocks) {
      renew(place, element('p', { className: 'quiet' }, 'MFS is empty. Try ipfs add --to-files / FILE.'))
      return
    }
    const { found, more } = await lines('ls', { arg: root.Hash, stream: true }, SHOWN)
    if (turn !== wanted) return
    const entry = ({ Name: name, Type: type }) => element('li', {},
      element('a', { href: addressOf([root.Hash, name]), className: type === FOLDER ? 'folder' : 'file' }, visible(name)))
    renew(place,
      element('ul', { className: 'pins' }, ...found.flatMap((line) => line.Objects[0].Links).map(entry)),
      element('div', { className: 'row' },
        element('a', { className: 'button', href: addressOf([root.Hash]) }, more ? 'Open all entries' : 'Open the root'),
        button('Refresh', showFolders, { ariaLabel: 'Refresh MFS' })))
  } catch (error) {
    if (turn === wanted) renew(place, failure(error, showFolders))
  }
}
