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

/** A user's text with escapes for hidden characters and outer spaces, by the rules of `shown.rs` in blockraft-input. */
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

/** A failure in words, with the advice of whoever failed. */
export const failure = (error, again) =>
  element('div', { className: 'notice', role: 'alert' }, element('p', {}, visible(error.message.trim())), again && button('Try again', again))

/** A fact in bold, followed by advice. */
export const notice = ([fact, ...advice]) => element('p', { className: 'notice' }, element('strong', {}, fact), ' ', ...advice)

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

export const isOwner = () => document.body.classList.contains('owned')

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
