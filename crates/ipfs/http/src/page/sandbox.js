// Runs in the preview frame, which has an opaque origin and no network: inlines a page's styles and images.
//
// The result goes into a further frame that runs no scripts. The sandbox and the policy in page.rs block all requests.
// They don't stop a browser from connecting in advance, so the elements that cause such connections are removed here.

const SITE = 'https://site.invalid'
const CSS_URL = /url\(["']?([^"'()]+)["']?\)/g
/** Selectors don't search a template, which can become a shadow root. */
const REMOVED = 'script, base, iframe, frame, fencedframe, object, embed, template, source, meta[http-equiv]'
const ANCHORS = ':is(a, area)[*|href]'
/** A page can name one large file many times. */
let inlineBytesLeft = 32 << 20
const files = new Map()
let port

window.addEventListener('message', async ({ source, data, ports }) => {
  if (source !== window.parent || port) return
  port = ports[0]
  document.body.replaceChildren(await render(data).catch((error) => `No preview: ${error.message}`))
})

const make = (tag, properties) => Object.assign(document.createElement(tag), properties)
const parse = (html) => new DOMParser().parseFromString(html, 'text/html')
const textOf = (bytes) => new TextDecoder().decode(bytes)

async function render (names) {
  const url = new URL(`/${names.map(encodeURIComponent).join('/')}`, SITE)
  let bytes
  try {
    bytes = await read(url)
  } catch (error) {
    if (/is a directory/.test(error.message)) return render([...names, 'index.html'])
    throw /no link named "index.html"/.test(error.message) ? new Error('This directory has no index.html.') : error
  }
  if (/\.(avif|gif|ico|jpe?g|png|svg|webp)$/i.test(url.pathname)) return make('img', { src: await inline(url, url), alt: names.at(-1) })
  const text = textOf(bytes)
  if (/\.html?$/i.test(url.pathname) || /^\s*<(!doctype html|html)/i.test(text)) {
    return make('iframe', { title: 'Content', sandbox: '', srcdoc: await inlinePage(text, url) })
  }
  if (text.includes('\0')) throw new Error('This is a binary file.')
  return make('pre', { textContent: text || 'This file is empty.' })
}

async function inlinePage (text, base) {
  const page = parse(text)
  const all = (selector) => page.querySelectorAll(selector)
  for (const unused of all(`${REMOVED}, link:not([rel~=stylesheet][href])`)) unused.remove()
  for (const anchor of all(ANCHORS)) {
    anchor.setAttribute('href', 'data:,')
    anchor.setAttribute('target', '_blank')
  }
  for (const link of all('link')) link.setAttribute('href', await inline(link.getAttribute('href'), base, 'text/css'))
  for (const style of all('style')) style.textContent = await inlineStyle(style.textContent, base)
  for (const image of all('img[src]')) {
    image.removeAttribute('srcset')
    image.src = await inline(image.getAttribute('src'), base)
  }
  const html = `<!doctype html>${page.documentElement.outerHTML}`
  // Misnested markup can yield other elements when the frame parses it again.
  if (parse(html).querySelector(`${REMOVED}, link:not([href^="data:"]), ${ANCHORS}:not([href="data:,"])`)) {
    throw new Error('This page has malformed HTML that could open network connections.')
  }
  return html
}

async function inlineStyle (text, base) {
  const urls = []
  for (const [, address] of text.matchAll(CSS_URL)) urls.push(await inline(address, base))
  return text.replace(CSS_URL, () => `url("${urls.shift()}")`)
}

/** A file of the site as a data URL, which is empty if the file is missing or external. */
async function inline (address, base, type) {
  try {
    const url = new URL(address, base)
    if (url.protocol === 'data:') return url.href
    if (url.origin !== SITE) return 'data:,'
    let content = await read(url)
    if ((inlineBytesLeft -= content.byteLength) < 0) return 'data:,'
    if (type === 'text/css') content = await inlineStyle(textOf(content), url)
    // Browsers recognise fonts and all other images by their bytes.
    type ??= /\.svg$/i.test(url.pathname) ? 'image/svg+xml' : ''
    const reader = new FileReader()
    reader.readAsDataURL(new Blob([content], { type }))
    return await new Promise((resolve) => { reader.onloadend = () => resolve(reader.result) })
  } catch {
    return 'data:,'
  }
}

function read ({ pathname }) {
  if (!files.has(pathname)) {
    files.set(pathname, new Promise((resolve, reject) => {
      const { port1, port2 } = new MessageChannel()
      port1.onmessage = ({ data }) => data.bytes ? resolve(data.bytes) : reject(new Error(data.error))
      port.postMessage(decodeURIComponent(pathname.slice(1)), [port2])
    }))
  }
  return files.get(pathname)
}
