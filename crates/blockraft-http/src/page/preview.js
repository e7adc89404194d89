// Previews of stored content, which must never run at the API's origin.
//
// A frame can't send a token to the gateway. So this page reads the files, and hands their bytes to a sandboxed frame.

import { gateway } from './cluster.js'
import { element, short, visible } from './elements.js'
import { call, token } from './server.js'

const FILES_MAX = 64
const BYTES_MAX = 4 << 20

/** A static rendering of a file, or of a directory's index.html. */
export function preview ([root, ...names]) {
  const frame = element('iframe', { title: 'Preview', sandbox: 'allow-scripts', src: '/page/preview.html' })
  frame.addEventListener('load', () => {
    const { port1, port2 } = new MessageChannel()
    let left = FILES_MAX
    port1.onmessage = async ({ data, ports: [reply] }) => {
      try {
        if (left-- <= 0) throw new Error('The page has too many files for a preview.')
        reply.postMessage({ bytes: await read(root, data) })
      } catch (error) {
        reply.postMessage({ error: visible(error.message) })
      }
    }
    frame.contentWindow.postMessage(names, '*', [port2])
  }, { once: true })
  return element('figure', { className: 'preview' },
    element('figcaption', { className: 'quiet small' },
      element('span', { className: 'cid' }, visible([short(root), ...names].join('/'))), 'Preview without scripts and links'),
    frame)
}

async function read (root, path) {
  if (path.split('/').includes('..')) throw new Error('The path leaves the site.')
  const bytes = await (await call('cat', { arg: `/ipfs/${root}/${path}`, length: BYTES_MAX + 1 })).arrayBuffer()
  if (bytes.byteLength > BYTES_MAX) throw new Error('The file is too large for a preview.')
  return bytes
}

/** A link to the gateway, where scripts run but can't call the API. It names root and path, so that relative URLs work. */
export function openLink (path) {
  const link = element('a', { className: 'button', target: '_blank', rel: 'noopener noreferrer', hidden: true }, 'Open')
  gateway.then((address) => {
    if (!address || token()) return
    const url = new URL(`/ipfs/${path.map(encodeURIComponent).join('/')}`, address)
    if (['0.0.0.0', '[::]'].includes(url.hostname)) url.hostname = location.hostname
    Object.assign(link, { href: url.href, hidden: false })
  })
  return link
}
