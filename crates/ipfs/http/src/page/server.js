// Requests to the node. A token stays in this tab, and is asked for when the node wants one.

import { byId, element, showOutcome } from './elements.js'

const TOKEN = 'blockraft-token'
const FAREWELL = 'blockraft-farewell'

/** Fixed until the page is reloaded, so no request and no loaded data can pass from one identity to the next. */
export const token = sessionStorage.getItem(TOKEN)
export const authorization = token ? { Authorization: `Bearer ${token}` } : {}

/** Reloads the page without a token, and then shows `farewell`. */
export function signOut (farewell = '') {
  sessionStorage.removeItem(TOKEN)
  sessionStorage.setItem(FAREWELL, farewell)
  location.reload()
}

/** Listens for signing in and out. */
export function acceptTokens () {
  const input = byId('token')
  input.addEventListener('input', () => input.setCustomValidity(''))
  input.form.addEventListener('submit', (event) => {
    event.preventDefault()
    // Mail programs and chats add quotes and invisible characters.
    const given = input.value.replace(/^[\s\p{Quotation_Mark}\p{DI}`]+|[\s\p{Quotation_Mark}\p{DI}`]+$/gu, '')
    if (/^[!-~]+$/.test(given)) {
      sessionStorage.setItem(TOKEN, given)
      location.reload()
    } else {
      input.setCustomValidity('This is not a token. Paste the whole text that begins with blockraft_, and nothing else.')
      input.reportValidity()
    }
  })
  byId('sign-in').addEventListener('click', () => byId('token-dialog').showModal())
  byId('sign-out').hidden = !token
  byId('sign-out').addEventListener('click', () => signOut())
  // The browser's Back button can revive a page of an earlier identity.
  window.addEventListener('pageshow', () => { if (sessionStorage.getItem(TOKEN) !== token) location.reload() })
  const farewell = sessionStorage.getItem(FAREWELL)
  sessionStorage.removeItem(FAREWELL)
  if (!farewell) return
  byId('token-news').textContent = farewell
  showOutcome(element('p', {}, farewell))
}

/** Opens the dialog only for the first refusal, since the overview keeps polling. */
function askForToken () {
  if (!byId('sign-in').hidden) return
  byId('sign-in').hidden = false
  if (token) byId('token-news').textContent = 'The node rejected the token: it is mistyped, revoked or expired.'
  byId('token-dialog').showModal()
}

/** The error for a failed response. */
export function refusal (status, text) {
  if (status === 401) askForToken()
  return Object.assign(new Error(reason(status, text)), { status, isAbsent: /could not find/.test(text) })
}

/** Sends a request once, and fails with what the node says. */
export async function send (path, { timeout, ...options } = {}) {
  let answer
  try {
    answer = await fetch(path, { signal: timeout && AbortSignal.timeout(timeout), ...options, headers: authorization })
  } catch (error) {
    if (['AbortError', 'TimeoutError'].includes(error.name)) throw error
    throw new Error('This node is unreachable. Check your connection and the node, or open the page of another member.')
  }
  if (answer.ok) return answer
  throw refusal(answer.status, await answer.text())
}

/** The words of a failed answer. */
export function reason (status, text) {
  if (status === 401) return `${token ? 'The node rejected the token' : 'This node requires a token'}. Sign in, and try again.`
  try {
    const told = JSON.parse(text)
    const message = told.Message ?? told.error?.details ?? text
    if (/is (no|not a valid) CID/.test(message)) return 'This is not a valid CID. Enter a CID (usually starting with bafy, bafk or Qm), CID/path, or a gateway URL.'
    const absent = message.match(/could not find (\S+)/)
    return absent ? `The cluster doesn’t have ${absent[1]}. Reads don’t fetch from the IPFS network, so upload the content first.` : message
  } catch {
    if (status === 429) return 'The node has too many requests at the moment. Try again shortly.'
    // A proxy's error page is HTML.
    if (/^\s*</.test(text)) return `A proxy in front of the node responded with status ${status}. Check the node and the proxy’s log.`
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
  if (!token) {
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
