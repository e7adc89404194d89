// The entry of the page: starts its parts.

import { watch } from './cluster.js'
import { byId, failure } from './elements.js'
import { openText, showAddress } from './files.js'
import { showFolders, showReferences } from './names.js'
import { acceptSearches, showPins } from './pins.js'
import { reason } from './server.js'
import { acceptUploads } from './upload.js'

acceptUploads()
acceptSearches()
byId('open').addEventListener('submit', (event) => {
  event.preventDefault()
  openText(byId('path').value)
})
window.addEventListener('hashchange', showAddress)
document.addEventListener('pins-changed', showAddress)
// A download that failed at once leaves its reason in the frame; a saved one leaves nothing.
byId('download').addEventListener('load', ({ target }) => {
  const text = target.contentDocument?.body?.textContent
  if (text) byId('browser').prepend(failure(new Error(reason(0, text))))
})
watch()
showAddress()
showFolders()
showReferences()
showPins()
