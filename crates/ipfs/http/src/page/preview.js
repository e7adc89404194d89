// Previews of stored content, which must never run at the API's origin.
//
// A frame can't send a token to the gateway. So this page reads the files, and hands their bytes to a sandboxed frame.

import { gateway } from './cluster.js'
import { element, short, visible } from './elements.js'
import { call, token } from './server.js'

const FILES_MAX = 64
const BYTES_MAX = 4 << 20
const BASE32 = 'abcdefghijklmnopqrstuvwxyz234567'
const BASE58 = '123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz'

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

/**
 * A link to the gateway, where scripts run but can't call the API. A site's absolute links work only if its root is the root of
 * a host: a subdomain of localhost, or the `host` that serves this version. Otherwise the path is left, for relative links.
 */
export function openLink ([root, ...names], host) {
  const link = element('a', { className: 'button', target: '_blank', rel: 'noopener noreferrer', hidden: true }, 'Open')
  gateway.then((address) => {
    if (!address || token) return
    const url = new URL(`/ipfs/${[root, ...names].map(encodeURIComponent).join('/')}`, address)
    if (['0.0.0.0', '[::]'].includes(url.hostname)) url.hostname = location.hostname
    const label = url.protocol === 'http:' && ['localhost', '127.0.0.1', '[::1]'].includes(url.hostname) && labelOf(root)
    const hostname = label ? `${label}.ipfs.localhost` : host
    if (hostname) Object.assign(url, { hostname, pathname: names.map(encodeURIComponent).join('/') })
    Object.assign(link, { href: url.href, hidden: false })
  })
  return link
}

/** A CID as a part of a host name, which has at most 63 characters and no case; null if it doesn't fit. */
function labelOf (cid) {
  if (!/^Qm\w{44}$/.test(cid)) return /^[a-z\d]{1,63}$/.test(cid) ? cid : null
  const multihash = [...cid].reduce((number, digit) => 58n * number + BigInt(BASE58.indexOf(digit)), 0n)
  // Version 1 and the codec dag-pb precede the multihash's 34 bytes. Two zero bits fill the last of 58 digits.
  const digits = (((0x0170n << 272n) | multihash) << 2n).toString(32).padStart(58, '0')
  return `b${[...digits].map((digit) => BASE32[parseInt(digit, 32)]).join('')}`
}
