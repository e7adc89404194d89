// The entry of the page: starts its parts, and shows the view that the address names.

import { watch } from './cluster.js'
import { byId, decoded, isOwner, showFailure } from './elements.js'
import { openText, showAddress } from './files.js'
import { showFolders } from './names.js'
import { showOwners } from './owners.js'
import { acceptSearches, showPins } from './pins.js'
import { acceptTokens, reason } from './server.js'
import { showSites } from './sites.js'
import { showTokens } from './tokens.js'
import { acceptUploads } from './upload.js'

const VIEWS = new Map([
  ['overview', () => {}],
  ['sites', showSites],
  ['files', () => { showAddress(); if (!isOwner()) showFolders() }],
  ['pins', () => showPins()],
  ['owners', () => showOwners()],
  ['tokens', () => showTokens()]
])

/** Addresses are `#VIEW`, `#sites/NAME`, and `#/CID/PATH` for files. */
function navigate () {
  const [first, name = ''] = location.hash.slice(1).split('/')
  let view = location.hash.startsWith('#/') ? 'files' : VIEWS.has(first) ? first : 'overview'
  if (isOwner() && ['overview', 'owners', 'tokens'].includes(view)) view = 'pins'
  if (byId(`${view}-view`).hidden) window.scrollTo(0, 0)
  for (const link of byId('views').children) {
    const isCurrent = link.dataset.view === view
    byId(`${link.dataset.view}-view`).hidden = !isCurrent
    link.ariaCurrent = isCurrent ? 'page' : null
    if (isCurrent) byId('title').textContent = link.textContent
  }
  // The overview begins with the verdict, and the other views with the notices.
  byId(view === 'overview' ? 'verdict' : 'top').after(byId('problems'))
  if (document.activeElement?.closest('[hidden]')) byId('title').focus()
  VIEWS.get(view)(decoded(name))
}

acceptTokens()
acceptUploads()
acceptSearches()
byId('open').addEventListener('submit', (event) => {
  event.preventDefault()
  openText(byId('path').value)
})
window.addEventListener('hashchange', navigate)
document.addEventListener('owner-known', navigate)
document.addEventListener('pins-changed', () => { if (!byId('files-view').hidden) showAddress() })
// A download that failed at once leaves its reason in the frame; a saved one leaves nothing.
byId('download').addEventListener('load', ({ target }) => {
  const text = target.contentDocument?.body?.textContent
  if (text) showFailure(new Error(`The download failed: ${reason(0, text)}`))
})
watch()
navigate()
