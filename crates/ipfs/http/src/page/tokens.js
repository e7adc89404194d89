// The cluster's HTTP tokens, and their revocation. The node never sends a secret or its hash.

import { act, badge, button, byId, confirmed, date, element, failure, renew, size, table, visible } from './elements.js'
import { send, signOut } from './server.js'

const COLUMNS = ['Token', 'Scope', 'Owner', 'Token quota', 'Expires', '']

const routeWith = (query) => `/page/tokens?${new URLSearchParams(query)}`

/** The number of the latest call: responses to earlier ones are dropped. */
let wanted = 0

/** Shows a further page below the tokens that are `known`. */
export async function showTokens (known = [], after = null) {
  const turn = ++wanted
  const place = byId('token-list')
  try {
    const { tokens, next } = await (await send(routeWith(after ? { after } : {}))).json()
    if (turn !== wanted) return
    const all = [...known, ...tokens]
    renew(place,
      all.length
        ? table('tokens', COLUMNS, all.map(row))
        : element('p', { className: 'quiet' }, 'No tokens yet. Create one with blockraft token add NAME --owner OWNER.'),
      next && button('Show more tokens', () => showTokens(all, next)))
  } catch (error) {
    if (turn === wanted) renew(place, failure(error, () => showTokens()))
  }
}

const row = ({ name, scope, owner, quota, used, end, current }) => [
  [name, current ? badge('this session') : null],
  scope ?? 'unknown',
  owner ? visible(owner) : '–',
  quota == null ? '–' : `${size(used)} of ${size(quota)}`,
  end == null ? (scope ? 'never' : 'unknown') : end <= Date.now() / 1000 ? element('span', { className: 'warn' }, 'expired') : date(end),
  button('Revoke', () => revoke(name, current), { className: 'danger', ariaLabel: `Revoke ${name}` })
]

async function revoke (name, isCurrent) {
  byId('revoke-text').textContent = `Clients that use the token ${name} lose access, and their uploads stop. This can’t be undone.` +
    (isCurrent ? ' You are signed in with this token, so you will need another one.' : '')
  if (!await confirmed('revoke-dialog')) return
  const revoked = `The token ${name} was revoked.`
  await act(`Revoking ${name}`, async () => {
    await send(routeWith({ name }), { method: 'DELETE' })
    if (isCurrent) return signOut(revoked)
    await showTokens()
    return revoked
  })
}
