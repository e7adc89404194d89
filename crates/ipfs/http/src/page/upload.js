// Uploads: dropped or chosen files go into one folder, which is pinned.

import {
  addressOf, button, byId, clearOutcomes, copyButton, count, element, note, showActionFailure, showFailure, showOutcome, size, visible
} from './elements.js'
import { identify } from './owners.js'
import { authorization, command, refusal } from './server.js'

const EXAMPLES_MAX = 3

/** Listens for dropped and chosen files. */
export function acceptUploads () {
  for (const [chooser, input] of [['choose-files', 'files-input'], ['choose-folder', 'folder-input']]) {
    byId(chooser).addEventListener('click', () => byId(input).click())
    byId(input).addEventListener('change', ({ target }) => {
      const files = [...target.files].map((file) => ({ path: file.webkitRelativePath || file.name, file }))
      target.value = ''
      upload(() => files)
    })
  }
  const drop = byId('drop')
  // Without this, the browser would leave the page and open a file that missed the place by a little.
  for (const name of ['dragover', 'drop']) document.addEventListener(name, (event) => event.preventDefault())
  document.addEventListener('dragover', () => drop.classList.add('over'))
  for (const name of ['dragleave', 'drop']) document.addEventListener(name, () => drop.classList.remove('over'))
  document.addEventListener('drop', ({ dataTransfer }) => {
    const entries = [...dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean)
    if (!entries.length || document.querySelector('dialog[open]')) return
    if (document.body.dataset.scope === 'read') return showFailure(new Error('Uploads need a token with the scope write.'))
    if (byId('files-view').hidden) location.hash = addressOf([])
    upload(async () => (await Promise.all(entries.map((entry) => filesOf(entry, '')))).flat())
  })
}

/** As in `blockraft add`: an entry is skipped if its name begins with a dot, unless the user chose it directly. */
const isSkipped = (path) => !byId('with-hidden').checked && path.includes('/.')

/** The files below a dropped entry, and its folders, which may be empty. */
async function filesOf (entry, above) {
  const path = above + entry.name
  if (isSkipped(path)) return [{ path }]
  if (entry.isFile) return [{ path, file: await new Promise((resolve, reject) => entry.file(resolve, reject)) }]
  const [reader, found] = [entry.createReader(), [{ path }]]
  for (;;) {
    // A browser gives a hundred entries at a time.
    const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))
    if (!some.length) return found
    for (const below of some) found.push(...await filesOf(below, `${path}/`))
  }
}

let isRunning = false

/** Uploads the entries that `list` finds. */
async function upload (list) {
  if (isRunning) return showFailure(new Error('Another upload is in progress. Wait for it to finish, or cancel it.'))
  isRunning = true
  clearOutcomes()
  byId('uploaded').replaceChildren()
  byId('progress').hidden = false
  showProgress('Reading the files…')
  const address = location.hash
  try {
    done(await store(await list()), address)
  } catch (error) {
    if (error.name === 'AbortError') showOutcome(element('p', {}, error.message))
    else showActionFailure('The upload', error, error.status === 401 ? undefined : () => upload(list))
  }
  byId('progress').hidden = true
  isRunning = false
}

async function store (entries) {
  const files = entries.filter(({ path }) => !isSkipped(path))
  // A hidden directory counts once.
  const skipped = [...new Set(entries.filter(({ path }) => isSkipped(path)).map(({ path }) => path.match(/^.*?\/\.[^/]*/s)[0]))]
  if (skipped.length && !files.some(({ file }) => file)) throw new Error('The directory has only hidden files. Include them, and try again.')
  if (!files.length) throw new Error('The directory is empty, so there is nothing to upload.')
  const form = new FormData()
  for (const { path, file } of files) {
    const type = file ? 'application/octet-stream' : 'application/x-directory'
    const part = file ? file.slice(0, file.size, type) : new Blob([], { type })
    form.append('file', part, encodeURIComponent(path))
  }
  // A single folder stays itself; anything else gets a folder around it, so that names are kept.
  const roots = new Set(files.map(({ path }) => path.split('/')[0]))
  const isFolder = roots.size === 1 && files.every(({ path, file }) => !file || path.includes('/'))
  const name = roots.size === 1 ? [...roots][0] : `${[...roots][0]} and others`
  const query = { pin: true, 'pin-name': short(name), 'cid-version': 1, 'wrap-with-directory': !isFolder }
  const some = count(files.filter(({ file }) => file).length, 'file')
  const text = await post(command('add', query), form, some, name)
  const cid = JSON.parse(text.trim().split('\n').at(-1)).Hash
  return { path: roots.size === 1 && !isFolder ? [cid, name] : [cid], name, some, skipped }
}

/** As much of a name as a pin can have. */
function short (name) {
  while (new Blob([name]).size > 255) name = [...name].slice(0, -1).join('')
  return name
}

/** Sends a form. Only this old interface tells how much has been sent. */
function post (address, form, some, name) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest()
    const cancel = () => request.abort()
    request.open('POST', address)
    for (const [header, value] of Object.entries(authorization)) request.setRequestHeader(header, value)
    showProgress(`Uploading ${some}…`, null, cancel)
    request.upload.onprogress = ({ loaded, total }) => {
      if (loaded < total) showProgress(`Uploading ${some}: ${size(loaded)} of ${size(total)}`, loaded / total, cancel)
      // The node may pin what it has received even if the connection closes, so it is too late to cancel.
      else showProgress(`Storing ${some} on a majority of the members…`)
    }
    request.onload = () => request.status === 200 ? resolve(request.responseText) : reject(refusal(request.status, request.responseText))
    request.onerror = () => reject(new Error('The connection was lost. It is safe to retry: existing blocks aren’t stored twice.'))
    // The browser reports progress with a delay, so the last bytes may have left.
    request.onabort = () => reject(new DOMException(`The upload was cancelled. If it was just finishing, look for ${visible(name)} in Pins.`, 'AbortError'))
    request.send(form)
  })
}

/** Without a `share`, the bar only shows activity. */
function showProgress (text, share = null, cancel = null) {
  byId('progress-text').textContent = text
  if (share == null) byId('progress-bar').removeAttribute('value')
  else byId('progress-bar').value = share
  Object.assign(byId('cancel'), { onclick: cancel, disabled: !cancel })
}

/** Opens the upload, unless the user has left `address` or is answering a dialog. */
function done ({ path, name, some, skipped }, address) {
  const examples = skipped.slice(0, EXAMPLES_MAX).map(visible).join(', ') + (skipped.length > EXAMPLES_MAX ? ', …' : '')
  byId('uploaded').replaceChildren(element('div', { className: 'done' },
    element('p', {}, element('strong', {}, 'Stored and pinned. '), `${visible(name)}, ${some}:`),
    element('code', { className: 'cid', id: 'uploaded-cid' }, path[0]),
    note(skipped.length && `Skipped ${count(skipped.length, 'hidden entry', 'hidden entries')}: ${examples}`),
    element('div', { className: 'row' }, copyButton(path[0]), button('Hide', () => byId('uploaded').replaceChildren()))))
  if (location.hash !== address || document.querySelector('dialog[open]')) {
    showOutcome(element('p', {}, 'Uploaded ', element('a', { href: addressOf(path) }, visible(name)), '.'))
  } else if (address === addressOf(path)) {
    document.dispatchEvent(new Event('pins-changed'))
  } else {
    location.hash = addressOf(path)
  }
  identify().catch(() => {})
}
