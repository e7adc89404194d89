// Runs the checks of @ipfs-shipyard/pinning-service-compliance, and prints the score.
// Usage: node compliance.js API TOKEN [SPECIFICATION]
//
// Four checks compare answers with the specification, which the suite would download from GitHub. Here they read the
// file SPECIFICATION, and without the file they are left out. The suite's reports go to the working folder.
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { registerHooks } from 'node:module'
import { isAbsolute, resolve } from 'node:path'
import util from 'node:util'

import { CID } from 'multiformats/cid'
import { sha256 } from 'multiformats/hashes/sha2'

import { replacing } from './compliance-paths.js'

const [api, token, specification] = process.argv.slice(2)

// The suite builds its schemas with an old `enjoi`, which calls these functions. Node.js has removed or deprecated them.
Object.assign(util, {
  isArray: Array.isArray,
  isFunction: (value) => typeof value === 'function',
  isNumber: (value) => typeof value === 'number',
  isObject: (value) => typeof value === 'object' && value !== null,
  isUndefined: (value) => value === undefined
})

registerHooks(replacing({ specLocation: resolve(specification ?? 'no-specification'), docsDir: resolve('reports') }))
const suite = (file) => import(`./node_modules/@ipfs-shipyard/pinning-service-compliance/dist/src/${file}`)
const { specLocation } = await suite('utils/constants.js')
assert.ok(isAbsolute(specLocation), 'the suite would download the specification')
const checks = await suite('checks/index.js')
const { globalReport } = await suite('utils/report.js')
const { getPinTracker } = await suite('utils/pinTracker.js')

const NEED_SPECIFICATION = ['checkEmptyBearerToken', 'checkInvalidBearerToken', 'addPin', 'getAllPins']
// In the suite's own order.
const ALL = [
  ...['checkEmptyBearerToken', 'checkInvalidBearerToken', 'addPin', 'deleteNewPin', 'getAllPins'],
  ...['replacePin', 'matchPin', 'testPagination', 'deleteAllPins']
]
const chosen = ALL.filter((name) => specification !== undefined || !NEED_SPECIFICATION.includes(name))

await getPinTracker([api, token])
const failed = []
for (const name of chosen) {
  const before = { ...globalReport }
  const error = await checks[name]([api, token]).catch((error) => error)
  if (error !== undefined) console.log(error)
  if (error !== undefined || before.failed < globalReport.failed || before.passed === globalReport.passed) failed.push(name)
}

// `matchPin` orders a CID that nobody has, and expects the pin in a list without `status`. The specification lists only
// `pinned` ones there. So the same searches have to find such a pin with `status`, and only then.
const name = randomUUID()
const cid = CID.createV1(0x55, await sha256.digest(Buffer.from(name))).toString()
const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
const count = async (query) => (await (await fetch(`${api}/pins?${query}`, { headers })).json()).count
await fetch(`${api}/pins`, { method: 'POST', headers, body: JSON.stringify({ cid, name }) })
const part = name.slice(9, 27)
let isExplained = failed.includes('matchPin')
for (const [match, text] of Object.entries({ exact: name, iexact: name.toUpperCase(), partial: part, ipartial: part.toUpperCase() })) {
  const query = `match=${match}&name=${text}`
  isExplained &&= (await count(query)) === 0 && (await count(`${query}&status=queued,pinning`)) === 1
}

console.log(`compliance: ${chosen.length - failed.length} of ${ALL.length} checks passed`)
if (chosen.length < ALL.length) console.log(`left out, for lack of --specification: ${NEED_SPECIFICATION.join(', ')}`)
if (failed.length > 0) console.log(`failed: ${failed.join(', ')}`)
if (isExplained) console.log('matchPin contradicts the specification: it expects an unfinished pin in a list without `status`')
process.exit(failed.length > (isExplained ? 1 : 0) ? 1 : 0)
