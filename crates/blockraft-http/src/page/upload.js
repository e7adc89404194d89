// Uploads: dropped or chosen files go into one folder, which is pinned.

import { addressOf, button, byId, copyButton, count, element, failure, size, visible } from './elements.js'
import { showPins } from './pins.js'
import { askForToken, authorization, command, reason } from './server.js'

/** Listens for dropped and chosen files. */
export function acceptUploads () {
  for (const [chooser, input] of [['choose-files', 'files-input'], ['choose-folder', 'folder-input']]) {
    byId(chooser).addEventListener('click', () => byId(input).click())
    byId(input).addEventListener('change', ({ target }) => {
      const files = [...target.files].map((file) => ({ path: file.webkitRelativePath || file.name, file }))
      target.value = ''
      upload(files)
    })
  }
  const drop = byId('drop')
  // Without this, the browser would leave the page and open a file that missed the place by a little.
  for (const name of ['dragover', 'drop']) document.addEventListener(name, (event) => event.preventDefault())
  document.addEventListener('dragover', () => drop.classList.add('over'))
  for (const name of ['dragleave', 'drop']) document.addEventListener(name, () => drop.classList.remove('over'))
  document.addEventListener('drop', async ({ dataTransfer }) => {
    const entries = [...dataTransfer.items].map((item) => item.webkitGetAsEntry()).filter(Boolean)
    if (!entries.length) return
    if (byId('files-view').hidden) location.hash = addressOf([])
    begin('Reading the directory…')
    try {
      await upload((await Promise.all(entries.map((entry) => filesOf(entry, '')))).flat())
    } catch (error) {
      end(failure(error))
    }
  })
}

/** The files below a dropped entry, and its folders, which may be empty. */
async function filesOf (entry, above) {
  const path = above + entry.name
  if (entry.isFile) return [{ path, file: await new Promise((resolve, reject) => entry.file(resolve, reject)) }]
  const [reader, found] = [entry.createReader(), [{ path }]]
  for (;;) {
    // A browser gives a hundred entries at a time.
    const some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))
    if (!some.length) return found
    for (const below of some) found.push(...await filesOf(below, `${path}/`))
  }
}

let running = null

async function upload (files) {
  if (running) return end(failure(new Error('Another upload is in progress. Wait for it to finish, or cancel it.')), 'goes on')
  if (!files.length) return end(failure(new Error('The directory is empty, so there is nothing to upload.')))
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
  begin(`Uploading ${some}…`)
  try {
    const text = await post(command('add', query), form, some)
    const added = text.trim().split('\n').map((line) => JSON.parse(line))
    done(added.at(-1).Hash, name, some)
  } catch (error) {
    end(failure(error, error.name === 'AbortError' ? undefined : () => upload(files)))
  }
}

/** As much of a name as a pin can have. */
function short (name) {
  while (new Blob([name]).size > 255) name = [...name].slice(0, -1).join('')
  return name
}

/** Sends a form. Only this old interface tells how much has been sent. */
function post (address, form, some) {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest()
    running = request
    request.open('POST', address)
    for (const [name, value] of Object.entries(authorization())) request.setRequestHeader(name, value)
    request.upload.onprogress = ({ loaded, total }) => {
      byId('progress-bar').value = loaded / total
      byId('progress-text').textContent = loaded < total
        ? `Uploading ${some}: ${size(loaded)} of ${size(total)}`
        : `Storing ${some} on a majority of the members…`
    }
    request.onload = async () => {
      running = null
      if (request.status === 200) resolve(request.responseText)
      else if (request.status === 401 && await askForToken()) post(address, form, some).then(resolve, reject)
      else reject(new Error(reason(request.status, request.responseText)))
    }
    const stop = (name, text) => () => {
      running = null
      reject(Object.assign(new Error(text), { name }))
    }
    request.onerror = stop('Error', 'The connection was lost during the upload. It is safe to retry: existing blocks aren’t stored twice.')
    request.onabort = stop('AbortError', 'The upload was cancelled, and nothing was pinned.')
    request.send(form)
  })
}

function begin (text) {
  byId('uploaded').replaceChildren()
  byId('progress').hidden = false
  byId('progress-bar').removeAttribute('value')
  byId('progress-text').textContent = text
  byId('cancel').onclick = () => running?.abort()
}

function end (result, other = null) {
  byId('progress').hidden = other === null
  byId('uploaded').replaceChildren(result)
}

function done (cid, name, some) {
  end(element('div', { className: 'done' },
    element('p', {}, element('strong', {}, 'Stored and pinned. '), `${visible(name)}, ${some}:`),
    element('code', { className: 'cid', id: 'uploaded-cid' }, cid),
    element('div', { className: 'row' }, copyButton(cid), button('Hide', () => byId('uploaded').replaceChildren()))))
  location.hash = addressOf([cid])
  showPins()
}
