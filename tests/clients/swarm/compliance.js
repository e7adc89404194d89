// Runs the checks of @ipfs-shipyard/pinning-service-compliance, and prints the score.
// Usage: node compliance.js API TOKEN [SPECIFICATION]
//
// Four checks compare answers with the specification, which the suite would download from GitHub. Here they read the
// file SPECIFICATION, and without the file they are left out. The suite's reports go to the working folder.
import assert from 'node:assert/strict'
import { register } from 'node:module'
import { isAbsolute, resolve } from 'node:path'

const [api, token, specification] = process.argv.slice(2)

register('./compliance-paths.js', import.meta.url, {
  data: { specLocation: resolve(specification ?? 'no-specification'), docsDir: resolve('reports') }
})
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
console.log(`compliance: ${chosen.length - failed.length} of ${ALL.length} checks passed`)
if (chosen.length < ALL.length) console.log(`left out, for lack of --specification: ${NEED_SPECIFICATION.join(', ')}`)
if (failed.length > 0) console.log(`failed: ${failed.join(', ')}`)
process.exit(failed.length > 0 ? 1 : 0)
