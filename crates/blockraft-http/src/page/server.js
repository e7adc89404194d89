// Requests to the node. A token stays in this tab, and is asked for when the node wants one.

import { byId } from './elements.js'

const TOKEN = 'blockraft-token'

export const token = () => sessionStorage.getItem(TOKEN)
export const authorization = () => token() ? { Authorization: `Bearer ${token()}` } : {}

export function signOut () {
  sessionStorage.removeItem(TOKEN)
  location.reload()
}

/** The question under way, or its answer "no": the page doesn't ask twice. */
let asking = null
let wasAccepted = false

/** Asks the user for a token; several requests share the question. */
export function askForToken () {
  asking ??= new Promise((resolve) => {
    const dialog = byId('token-dialog')
    if (token()) byId('token-note').textContent = 'The node rejected the token. Check it, or ask for a new one.'
    byId('token').value = ''
    dialog.addEventListener('close', () => {
      const given = byId('token').value.trim()
      // Nothing that an earlier token has loaded may stay on the page.
      if (given && wasAccepted) location.reload()
      if (given) sessionStorage.setItem(TOKEN, given)
      if (given) asking = null
      byId('sign-out').hidden = !token()
      resolve(Boolean(given))
    }, { once: true })
    dialog.showModal()
  })
  return asking
}

/** Sends a request, and fails with what the node says. */
export async function send (path, { timeout, ...options } = {}) {
  for (;;) {
    let answer
    const used = token()
    try {
      answer = await fetch(path, { signal: timeout && AbortSignal.timeout(timeout), ...options, headers: authorization() })
    } catch (error) {
      if (['AbortError', 'TimeoutError'].includes(error.name)) throw error
      throw new Error('This node is unreachable. Restart it, or open the page of another member.')
    }
    wasAccepted ||= answer.ok
    if (answer.ok) return answer
    if (answer.status === 401 && (token() !== used || await askForToken())) continue
    throw Object.assign(new Error(reason(answer.status, await answer.text())), { status: answer.status })
  }
}

/** The words of a failed answer. */
export function reason (status, text) {
  try {
    const told = JSON.parse(text)
    const message = told.Message ?? told.error?.details ?? text
    if (/is (no|not a valid) CID/.test(message)) return 'This is not a valid CID. Enter a CID (usually starting with bafy, bafk or Qm), CID/path, or a gateway URL.'
    const absent = message.match(/could not find (\S+)/)
    return absent ? `The cluster doesn’t have ${absent[1]}. Reads don’t fetch from the IPFS network, so upload the content first.` : message
  } catch {
    if (status === 401) return 'This node requires a token. Reload the page to enter one.'
    if (status === 429) return 'The node has too many requests at the moment. Try again shortly.'
    return text.trim() || `The node responded with status ${status}.`
  }
}

/** The address of a command of the RPC. */
export const command = (name, query) => `/api/v0/${name}?${new URLSearchParams(query)}`

export const call = (name, query, options) => send(command(name, query), { method: 'POST', ...options })

/** At most `max` lines of JSON, and whether more follow. The rest isn't sent. */
export async function lines (name, query, max) {
  const ending = new AbortController()
  const answer = await call(name, query, { signal: ending.signal })
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
  const found = []
  let text = ''
  for (;;) {
    const { value, done } = await reader.read()
    text += value ?? ''
    const whole = text.split('\n')
    text = whole.pop()
    found.push(...whole.filter(Boolean).map((line) => JSON.parse(line)))
    if (done || found.length > max) break
  }
  if (found.length > max) ending.abort()
  return { found: found.slice(0, max), more: found.length > max }
}

/** Lets the browser save the answer of a command under `name`. */
export async function save (what, query, name) {
  const address = command(what, { ...query, filename: name })
  if (!token()) {
    // The browser writes to the disk while the answer comes, however long it is.
    const form = document.createElement('form')
    Object.assign(form, { method: 'post', action: address, target: 'download' })
    document.body.append(form)
    form.submit()
    form.remove()
    return
  }
  // Neither links nor forms can carry a token.
  const bytes = await (await send(address, { method: 'POST' })).blob()
  const link = document.createElement('a')
  Object.assign(link, { href: URL.createObjectURL(bytes), download: name })
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}
