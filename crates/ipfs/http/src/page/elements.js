// Elements from text, so that nothing in the name of a file is ever markup.

export const byId = (id) => document.getElementById(id)

/** Makes an element. Properties named `on…` are listeners, and texts among the children stay texts. */
export function element (tag, properties = {}, ...children) {
  const made = document.createElement(tag)
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith('on')) made.addEventListener(name.slice(2), value)
    else if (name in made) made[name] = value
    else made.setAttribute(name, value)
  }
  made.append(...children.filter((child) => child != null))
  return made
}

/** A user's text with escapes for hidden characters and outer spaces, by the rules of `escape.rs` in blockraft-input. */
export const visible = (text) => text.replace(SUSPECT, (found, needed) => needed ?? [...found].map(escape).join(''))

const escape = (letter) =>
  ({ '\0': '\\0', '\t': '\\t', '\n': '\\n', '\r': '\\r' })[letter] ?? `\\u{${letter.codePointAt(0).toString(16)}}`

const HIDDEN = /[\p{Cc}\p{DI}\u2000-\u200a\u2028\u2029\u205f\u2800\ufff9-\ufffc]/u.source
const JOINING = /(?!\p{DI})[\u0600-\u0dff\u1000-\u109f\u1780-\u18af]/u.source
const SYMBOL = /[\xa9\xae\u203c\u2049\u2122-\u2bff\u3030\u303d\u3297\u3299\u{1f000}-\u{1faff}]/u.source
const NEEDED = [
  `(?<=${JOINING})[\u200c\u200d\u180b-\u180f](?=${JOINING})`,
  `(?<=${SYMBOL}\ufe0f?)\u200d(?=${SYMBOL})`,
  `(?<=${SYMBOL})[\ufe0e\ufe0f]|[\ufe0e\ufe0f](?=\u20e3)`,
  '(?<=[\u3400-\u9fff])[\u{e0100}-\u{e01ef}]',
  '\u{1f3f4}\u{e0067}\u{e0062}(?:\u{e0065}\u{e006e}\u{e0067}|\u{e0073}\u{e0063}\u{e0074}|\u{e0077}\u{e006c}\u{e0073})\u{e007f}'
]
const SUSPECT = new RegExp(`(${NEEDED.join('|')})|^\\s+|(?<!\\s)\\s+$|${HIDDEN}`, 'gu')

/** Gives `parent` other children. The keyboard's focus stays in place if its element goes. */
export function renew (parent, ...children) {
  const hadFocus = parent.contains(document.activeElement)
  parent.replaceChildren(...children.filter(Boolean))
  if (hadFocus) parent.focus({ preventScroll: true })
}

export const button = (text, onclick, properties = {}) =>
  element('button', { type: 'button', onclick, ...properties }, text)

/** A name with its value, for a list of the class `figures`. */
export const figure = (name, value) => element('div', {}, element('dt', {}, name), element('dd', {}, value))

/** The address at which the page shows a path: a CID and names. */
export const addressOf = (path) => `#/${path.map(encodeURIComponent).join('/')}`

/** A button that copies a CID and says so. */
export const copyButton = (cid) => button('Copy CID', async ({ target }) => {
  try {
    await navigator.clipboard.writeText(cid)
    target.textContent = 'Copied'
  } catch {
    // Browsers refuse the clipboard to pages without encryption, so the user copies by hand.
    window.getSelection().selectAllChildren(target.parentElement.querySelector('.cid') ?? target)
    target.textContent = 'Selected: press Ctrl+C'
  }
  setTimeout(() => { target.textContent = 'Copy CID' }, 2000)
})

/** A text with the commands that it quotes as code. A backtick in a command's quoted argument stays text. */
export const withCode = (text) =>
  text.split(/`((?:\\.|'[^']*'|[^`'\\])+)`/).map((part, at) => at % 2 ? element('code', {}, part) : part)

/** A failure in words, with the advice of whoever failed. */
export const failure = (error, again) => element('div', { className: 'notice', role: 'alert' },
  element('p', {}, ...withCode(visible(error.message.trim()))), again && button('Try again', again))

/** Shows a result at the bottom of the window, in every view, until the user dismisses it or starts another action. */
export function showOutcome (content) {
  const shown = element('div', { className: 'outcome finished' }, content, button('Dismiss', () => shown.remove()))
  byId('outcomes').append(shown)
  byId('outcomes').scrollTop = byId('outcomes').scrollHeight
}

export const showFailure = (error, again) => showOutcome(failure(error, again))

export function clearOutcomes () {
  for (const shown of byId('outcomes').querySelectorAll('.finished')) shown.remove()
}

/**
 * Runs a user's action once, and returns whether it succeeded. The window shows `doing` meanwhile, and then the failure,
 * or the text that `work` returns.
 */
export async function act (doing, work) {
  clearOutcomes()
  const pending = element('div', { className: 'outcome' }, element('p', {}, `${doing}…`), element('progress', { ariaLabel: doing }))
  byId('outcomes').append(pending)
  try {
    const result = await work()
    if (result) showOutcome(element('p', {}, result))
    return true
  } catch (error) {
    showActionFailure(doing, error)
    return false
  } finally {
    pending.remove()
  }
}

/** A refusal for lack of a token is also told in the token dialog, which covers the page. */
export function showActionFailure (doing, error, again) {
  showFailure(new Error(`${doing} failed: ${error.message}`), again)
  if (error.status !== 401) return
  byId('token-refused').textContent = `${doing} was refused, and won’t be repeated after you sign in.`
  byId('token-dialog').showModal()
}

/** A fact in bold, followed by advice. */
export const notice = ([fact, ...advice]) => element('p', { className: 'notice' }, element('strong', {}, ...withCode(fact)), ' ', ...advice)

/** Bytes for people. */
export function size (bytes) {
  if (bytes == null) return 'unknown'
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB']
  let unit = 0
  while (bytes >= 1024 && unit < units.length - 1) {
    bytes /= 1024
    unit++
  }
  return `${unit && bytes < 100 ? bytes.toFixed(1) : Math.round(bytes)} ${units[unit]}`
}

export const count = (number, one, many = `${one}s`) => `${number.toLocaleString('en')} ${number === 1 ? one : many}`

const UNITS = [[86_400, 'day'], [3600, 'hour'], [60, 'minute'], [1, 'second']]

export function span (seconds) {
  const [length, unit] = UNITS.find(([length]) => length <= seconds) ?? UNITS.at(-1)
  return count(Math.max(0, Math.round(seconds / length)), unit)
}

/** How long ago a Unix time was, with the date as a tooltip. */
export const ago = (time) => element('span', { title: new Date(time * 1000).toLocaleString('en') },
  Date.now() / 1000 - time < 60 ? 'just now' : `${span(Date.now() / 1000 - time)} ago`)

export const date = (time) => new Date(time * 1000).toLocaleString('en', { dateStyle: 'medium', timeStyle: 'short' })

export const short = (cid) => cid.length > 20 ? `${cid.slice(0, 10)}…${cid.slice(-6)}` : cid

export function decoded (name) {
  try {
    return decodeURIComponent(name)
  } catch {
    return name
  }
}

/** The CID and the names below it. Only a URL has escapes, a query and a fragment. */
export function pathOf (text) {
  const segments = (path) => path.split('/').filter(Boolean)
  const url = text.match(/^ipfs:\/\/([^?#]*)/) ??
    text.match(/^(?:https?:\/\/)?(\w{40,})\.ipfs\.[^/?#]+([^?#]*)/) ??
    // Without a scheme, a dot or a colon tells a host from a CID.
    text.match(/^(?:https?:\/\/|[^/.:]*[.:])[^/]*\/ipfs\/([^?#]*)/)
  return url ? segments(url.slice(1).join('')).map(decoded) : segments(text.replace(/^\/ipfs\//, ''))
}

export const isOwner = () => document.body.classList.contains('owned')

/** The class of a control that the style sheet hides unless the token has `scope`. */
export const needs = (scope) => `needs-${scope}`

export const note = (text, kind = 'quiet') => text ? element('span', { className: `${kind} small block` }, text) : null

export const badge = (text, kind = 'quiet') => element('span', { className: `badge ${kind}` }, text)

/** A table whose rows become cards on a narrow screen. A cell is a child or a list of children. */
export const table = (kind, columns, rows) => element('table', { className: `cards ${kind}` },
  element('thead', {}, element('tr', {}, ...columns.map((name) => name ? element('th', { scope: 'col' }, name) : element('td')))),
  element('tbody', {}, ...rows.map((cells) => element('tr', {}, ...cells.map((cell, at) =>
    element(at ? 'td' : 'th', at ? { 'data-label': columns[at] } : { scope: 'row' }, ...[cell].flat()))))))

/** Shows a dialog, and returns whether the user agreed. */
export async function confirmed (id) {
  const dialog = byId(id)
  dialog.returnValue = ''
  dialog.showModal()
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }))
  return dialog.returnValue === 'yes'
}
