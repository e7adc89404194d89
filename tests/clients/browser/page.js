// Uses the web page of a node in a real browser: node page.js http://127.0.0.1:5001 CHROMIUM FOLDER
//
// FOLDER must not exist yet. Another member is killed after the first step, and the page has to say so.
// PINS is the number of pins for the list, at least 120. The owner "ann" has a quota of 1 MiB, and may set the reference ann-site.
// The site www keeps three versions. The cluster has a backup, and no token: the script creates them with the program BLOCKRAFT.
// An https address stands for a proxy in front of a node that requires tokens. Then only the steps with tokens run.
// PICTURE names a file for a picture of the overview. FOLDER gets screenshots of all views at both widths.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { chromium } from 'playwright-core'

const PATIENCE_MS = 30_000
const MARKUP = '"><img src=x onerror=alert(1)>'
const SCREENS = { phone: { width: 390, height: 844 }, desktop: { width: 1280, height: 720 } }
const MANY = 130
const PINS = Number(process.env.PINS ?? 120)

const [url, program, folder] = process.argv.slice(2)
if (!folder) {
  console.error('usage: node page.js http://HOST:PORT CHROMIUM FOLDER')
  process.exit(2)
}

const isProxied = url.startsWith('https:')

const files = {
  'notes.txt': Buffer.from('plain\n'),
  'deep/er/random bytes.bin': randomBytes(1_500_000),
  // Names and contents of strangers must never become markup or run.
  '<img src=x onerror=alert(1)>.html': Buffer.from('<script>document.title = "taken"</script>'),
  'ä + 100% #1?.txt': Buffer.from('odd name\n')
}
for (let number = 0; number < MANY; number++) files[`many/${String(number).padStart(3, '0')}`] = Buffer.from(`${number}`)
const source = join(folder, 'photos')
for (const [path, bytes] of Object.entries(files)) {
  mkdirSync(join(source, path, '..'), { recursive: true })
  writeFileSync(join(source, path), bytes)
}
mkdirSync(join(source, 'empty'))

// Playwright wants a whole path.
const executablePath = execFileSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' }).trim()
const browser = await chromium.launchPersistentContext(join(folder, 'browser'), {
  executablePath,
  headless: true,
  acceptDownloads: true,
  ignoreHTTPSErrors: isProxied,
  args: ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
})
browser.setDefaultTimeout(PATIENCE_MS)
const page = browser.pages()[0] ?? await browser.newPage()
const complaints = []
page.on('pageerror', (error) => complaints.push(error.message))
page.on('dialog', (dialog) => complaints.push(`a dialog: ${dialog.message()}`))
page.on('response', (response) => {
  if (response.url().includes('intruder')) complaints.push(`a preview reached ${response.url()}`)
})
page.on('console', (message) => {
  // The browser must refuse the requests and handlers of the previewed site.
  if (message.text().includes('intruder') || /sandbox\.js|preview\.html|about:srcdoc/.test(message.location().url)) return
  if (/Content Security Policy/.test(message.text())) complaints.push(message.text())
})

const button = (name) => page.getByRole('button', { name, exact: true })
const saved = async (act) => {
  const [download] = await Promise.all([page.waitForEvent('download'), act()])
  assert.equal(await download.failure(), null)
  return { name: download.suggestedFilename(), path: await download.path() }
}
const rows = page.locator('#pin-list tbody tr')
const search = async (text, count) => {
  await page.getByLabel('Search pins by name or CID').fill(text)
  await page.waitForFunction(([text, count]) => {
    const found = [...document.querySelectorAll('#pin-list tbody a')]
    return found.length === count && found.every((link) => link.textContent.includes(text.toLowerCase()))
  }, [text, count])
}
const blockraft = (line) => execFileSync(process.env.BLOCKRAFT, line.split(' '), { encoding: 'utf8', stdio: 'pipe' }).trim()
const tokens = {}
const as = (name) => ({ Authorization: `Bearer ${tokens[name]}` })
const get = async (path, name) => (await fetch(`${url}${path}`, { headers: as(name) })).json()
const pinNames = async (name) => (await get('/page/pins', name)).pins.map((pin) => pin.name)
const enter = async (text) => {
  await page.locator('#token').fill(text)
  await Promise.all([page.waitForEvent('load'), button('Continue').click()])
}
const signIn = async (name) => {
  await Promise.all([page.waitForEvent('load'), button('Sign out').click()])
  await enter(tokens[name])
  await page.locator('body[data-scope]').waitFor()
}
const assertOnScreen = async (text) => {
  const { y, height } = await page.locator('#outcomes').getByText(text).boundingBox()
  assert.ok(y >= 0 && y + height <= page.viewportSize().height, `${text} is at ${y}`)
}
/** Holds back the requests to a path, until the returned function gives the arguments of their `route.fulfill`, or lets them pass. */
const hold = async (path) => {
  const { promise, resolve } = Promise.withResolvers()
  await page.route(({ pathname }) => path.test(pathname), (route) => promise.then((response) => response ? route.fulfill(response) : route.continue()))
  return resolve
}
const post = async (path, body, headers) => {
  const answer = await fetch(`${url}${path}`, { method: 'POST', body, headers })
  const text = await answer.text()
  assert.ok(answer.ok, text)
  return text
}
const add = (name, text, headers) => {
  const form = new FormData()
  form.append('file', new Blob([text]), 'file')
  return post(`/api/v0/add?cid-version=1&pin-name=${name}`, form, headers)
}
/** Stores and reads unpinned files until the element is visible. */
const loadUntil = async (locator) => {
  const signal = AbortSignal.timeout(PATIENCE_MS)
  while (!await locator.isVisible()) {
    signal.throwIfAborted()
    const form = new FormData()
    form.append('file', new Blob([randomBytes(20_000)]), 'file')
    const { Hash: cid } = JSON.parse(await post('/api/v0/add?pin=false', form))
    await post(`/api/v0/cat?arg=${cid}`)
  }
}
const go = async (name) => {
  await page.locator('#views').getByRole('link', { name }).click()
  await page.getByRole('heading', { name, level: 1 }).waitFor()
}
/** Waits until the file browser has loaded. A click is lost if its target is replaced or moves meanwhile. */
const filesLoaded = () => page.locator('#files-view:not(:has([aria-busy=true]))').waitFor()
/** Stores a site that tries to use the API, and returns its CID. */
const deploy = async (name, heading, headers) => {
  const call = `${url}/api/v0/files/mkdir?arg=/intruder`
  const form = new FormData()
  for (const [path, text] of Object.entries({
    'index.html': `<!doctype html><link rel="stylesheet" href="s.css"><img id="logo" src="logo.svg"><h1>${heading}</h1>
      <form method="post" action="${call}"><button>Send</button></form><a href="${url}/overview?intruder" target="_top">Leave</a>
      <p style="background: url(${url}/overview?intruder)" onclick="this.textContent = 'ran'">inert</p>
      <div><template shadowrootmode="open"><link rel="preconnect" href="${url}"><iframe hidden></iframe></template></div>
      <script>
        Promise.allSettled([fetch('${call}', { method: 'POST', mode: 'no-cors' }), fetch('${url}/overview?intruder')]).then(([, read]) => {
          document.querySelector('p').textContent = 'read ' + read.status + ', opener ' + opener
        })
      </script>`,
    's.css': 'h1 { color: rgb(0, 90, 160) }',
    'logo.svg': '<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40"><circle cx="20" cy="20" r="20"/></svg>'
  })) form.append('file', new Blob([text]), path)
  const added = await post('/api/v0/add?cid-version=1&pin=false&wrap-with-directory=true', form, headers)
  const cid = JSON.parse(added.trim().split('\n').at(-1)).Hash
  const answer = await fetch(`${url}/references/${encodeURIComponent(name)}?cid=${cid}`, { method: 'PUT', headers })
  assert.ok(answer.ok, await answer.text())
  return cid
}
const liveCid = async () => (await (await fetch(`${url}/references`)).json()).references.find(({ name }) => name === 'www').cid
const sandbox = page.frameLocator('#site iframe')
const previewed = sandbox.frameLocator('iframe')
const assertStyled = async (frame, heading) => {
  await frame.getByRole('heading', { name: heading }).waitFor()
  await (await (await frame.locator('h1').elementHandle()).ownerFrame()).waitForLoadState()
  assert.equal(await frame.locator('h1').evaluate((h1) => getComputedStyle(h1).color), 'rgb(0, 90, 160)')
  assert.equal(await frame.locator('#logo').evaluate((logo) => logo.naturalWidth), 40)
}
const assertPreviewed = async (cid, heading) => {
  // Playwright fails if a sandboxed frame is removed during a query. The caption shows that the previous frame is gone.
  await page.locator('#site figcaption').getByText(`${cid.slice(0, 10)}…${cid.slice(-6)}`).waitFor()
  await assertStyled(previewed, heading)
}
const assertConfined = async () => {
  for (const text of ['inert', 'Send', 'Leave']) await previewed.getByText(text).click({ noWaitAfter: true })
  await previewed.getByText('inert').waitFor()
  // A browser connects in advance for these elements, whatever the policy says. Locators also search shadow roots.
  assert.equal(await previewed.locator('iframe, link[rel=preconnect], a[href^=http]').count(), 0)
  // Even a script in the outer frame would get nowhere.
  const outcomes = await sandbox.locator('body').evaluate((_, url) => Promise.all([
    async () => sessionStorage.length,
    async () => parent.sessionStorage.length,
    () => fetch(`${url}/overview?intruder`, { mode: 'no-cors' })
  ].map((attempt) => attempt().then(() => 'allowed', () => 'refused'))), url)
  assert.deepEqual(outcomes, ['refused', 'refused', 'refused'])
  assert.equal(browser.pages().length, 1)
}
const rollBack = async () => {
  await button('Roll back').first().click()
  await button('Make this version live').click()
}
const assertFits = async (name) => {
  for (const [screen, size] of Object.entries(SCREENS)) {
    await page.setViewportSize(size)
    await page.screenshot({ path: join(folder, `${name}-${screen}.png`) })
    const outside = await page.locator('body *').evaluateAll((all) =>
      all.filter((one) => one.getBoundingClientRect().right > innerWidth).map((one) => one.outerHTML.slice(0, 80)))
    assert.deepEqual(outside, [], `${name} on a ${screen}`)
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} on a ${screen}`)
  }
}
const verdict = (title) => page.locator('#health').getByText(title).waitFor()
/** Changes the node's responses at a path. */
const intercept = (path, change) => page.route(({ pathname }) => pathname === path, async (route) => {
  const json = await (await fetch(route.request().url())).json()
  change(json)
  await route.fulfill({ json })
})
const steps = {
  async 'the page shows all members' () {
    await page.goto(url)
    await verdict('Healthy')
    await page.locator('#verdict').getByText('tolerates 1 voter failure').waitFor()
    await page.locator('#summary').getByText(/just now|ago$/).waitFor()
    await page.locator('[data-label=Version]').getByText(/^\d+\.\d+/).nth(2).waitFor()
    await page.getByRole('img', { name: /over time$/ }).nth(2).waitFor()
    await loadUntil(page.getByRole('listitem').filter({ hasText: /^Added [1-9]/ }))
    await loadUntil(page.getByRole('listitem').filter({ hasText: /^HTTP (?!0$)\d/ }))
    if (process.env.PICTURE) {
      await loadUntil(page.locator('.x-axis').getByText(/^2\d s ago/).first())
      await page.setViewportSize({ ...SCREENS.desktop, height: await page.evaluate(() => document.body.scrollHeight) })
      await page.screenshot({ path: process.env.PICTURE })
      await page.setViewportSize(SCREENS.desktop)
    }
  },

  async 'a dropped folder is stored' () {
    await go('Files')
    const { x, y, width, height } = await page.locator('#drop').boundingBox()
    const mouse = await browser.newCDPSession(page)
    for (const type of ['dragEnter', 'dragOver', 'drop']) {
      const data = { items: [], files: [source], dragOperationsMask: 1 }
      await mouse.send('Input.dispatchDragEvent', { type, x: x + width / 2, y: y + height / 2, data })
    }
    await page.getByText('Stored and pinned.').waitFor()
  },

  async 'the page says that a member is away' () {
    await verdict('Degraded')
    // The overview is hidden, but up to date.
    await page.locator('#members').getByText('voter, unreachable').waitFor({ state: 'attached' })
    await page.locator('#members').getByText('leader', { exact: true }).waitFor({ state: 'attached' })
    await page.locator('.tolerates').getByText('Tolerates no more voter failures').waitFor({ state: 'attached' })
  },

  async 'the folder is browsed in pages' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    assert.match(cid, /^bafy/)
    for (const name of ['notes.txt', '<img src=x onerror=alert(1)>.html', 'empty']) {
      await page.locator('#browser').getByRole('link', { name, exact: true }).waitFor()
    }
    await filesLoaded()
    await page.getByRole('link', { name: 'many', exact: true }).click()
    await page.getByRole('link', { name: '000', exact: true }).waitFor()
    await filesLoaded()
    await button('Next').click()
    await page.getByRole('link', { name: '129', exact: true }).click()
    await button('Download').waitFor()
    await page.goBack()
    await page.getByRole('link', { name: '128', exact: true }).waitFor()
    await page.goBack()
    await page.getByRole('link', { name: 'ä + 100% #1?.txt', exact: true }).click()
    await button('Download').waitFor()
    await page.goBack()
  },

  async 'pasted paths and gateway URLs are opened' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    const name = 'ä + 100% #1?.txt'
    const escaped = encodeURIComponent(name)
    for (const [text, path] of [
      [`http://127.0.0.1:8080/ipfs/${cid}/${escaped}?download=true#top`, `/${escaped}`],
      [`localhost:8080/ipfs/${cid}/deep/`, '/deep'],
      [`http://${cid}.ipfs.localhost:8080/many`, '/many'],
      [`ipfs://${cid}/notes.txt`, '/notes.txt'],
      [`/ipfs/${cid}/${name}`, `/${escaped}`],
      [`${cid}/ipfs/absent`, '/ipfs/absent'],
      [cid, '']
    ]) {
      await page.locator('#path').fill(text)
      await page.locator('#path').press('Enter')
      assert.equal(await page.evaluate(() => location.hash), `#/${cid}${path}`, text)
      if (path) await page.locator('#browser [aria-current]').getByText(decodeURIComponent(path.split('/').at(-1))).waitFor()
    }
    await button(`Download ${name}`).waitFor()
    await filesLoaded()
  },

  async 'a file is downloaded' () {
    const name = 'ä + 100% #1?.txt'
    const { path } = await saved(() => button(`Download ${name}`).click())
    assert.deepEqual(readFileSync(path), files[name])
  },

  async 'the folder comes back with the same bytes' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    const { name, path } = await saved(() => button('Download as .tar').click())
    assert.equal(name, `${cid}.tar`)
    execFileSync('tar', ['--extract', '--file', path, '--directory', folder])
    execFileSync('diff', ['--recursive', source, join(folder, cid)])
  },

  async 'the pin is listed, removed and set again' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    await go('Pins')
    await rows.filter({ hasText: cid }).waitFor()
    await page.goBack()
    await filesLoaded()
    const opened = page.locator('#browser')
    await opened.getByRole('button', { name: 'Unpin', exact: true }).click()
    await button('Remove the pin').click()
    await opened.getByRole('button', { name: 'Pin', exact: true }).click()
    await opened.getByText('Pinned', { exact: true }).waitFor()
  },

  async 'the mutable folders and the references are shown' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    const copied = await fetch(`${url}/api/v0/files/cp?arg=/ipfs/${cid}&arg=/album`, { method: 'POST' })
    assert.equal(copied.status, 200, await copied.text())
    await page.reload()
    await verdict('Degraded')
    await filesLoaded()
    await page.locator('#folders').getByRole('link', { name: 'album', exact: true }).click()
    await page.locator('#browser nav').getByText('album').waitFor()
    await page.locator('#browser').getByRole('link', { name: 'notes.txt', exact: true }).waitFor()
    await go('Sites')
    await page.locator('#references').getByRole('link', { name: 'www', exact: true }).waitFor()
  },

  async 'many pins are paged and searched' () {
    let next = 0
    await Promise.all(Array.from({ length: 16 }, async () => {
      while (next < PINS) await add(`bulk-${next}.`, `bulk ${next++}`)
    }))
    await go('Pins')
    await page.reload()
    await verdict('Degraded')
    await rows.nth(49).waitFor()
    const first = await rows.getByRole('link').allTextContents()
    assert.equal(first.length, 50)
    await button('Next pins').click()
    await button(`Unpin ${first[0]}`).waitFor({ state: 'detached' })
    assert.equal(new Set([...first, ...await rows.getByRole('link').allTextContents()]).size, 100)
    await button('Previous pins').click()
    await button(`Unpin ${first[0]}`).waitFor()
    await search('ULK-7.', 1)
    assert.match(await rows.innerText(), /6 B\s+\d+ (second|minute)s?\s+–\s+pinned/)
  },

  async 'a pin is found by a path, and by a name with spaces around it or a part of its CID' () {
    const cid = await rows.locator('.cid').textContent()
    for (const text of [`/ipfs/${cid}`, ' bulk-7. ', cid.slice(20, 40)]) {
      await search('absent-name', 0)
      await page.getByLabel('Search pins by name or CID').fill(text)
      await button('Unpin bulk-7.').waitFor()
      await page.getByText(/^1 match · \d+ pins in total/).waitFor()
    }
  },

  async 'a slow Unpin shows progress, and its failure is on the screen' () {
    await search('', 50)
    const respond = await hold(/^\/page\/pins\/./)
    await rows.last().getByRole('button').click()
    await button('Remove the pin').click()
    await assertOnScreen(/^Unpinning .*…$/)
    respond({ status: 503, json: { error: { details: 'no quorum; run `blockraft status`' } } })
    await assertOnScreen(/failed: no quorum; run blockraft status$/)
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'Unpin takes the pin of its row alone' () {
    for (const name of ['twin-a', 'twin-b']) await add(name, 'twins')
    await search('twin-', 2)
    await button('Unpin twin-a').click()
    await button('Remove the pin').click()
    await button('Unpin twin-a').waitFor({ state: 'detached' })
    await button('Unpin twin-b').waitFor()
  },

  async 'a pin that keeps a reference has no Unpin' () {
    await search('kept-site', 1)
    await rows.getByText('Used by a reference').waitFor()
    assert.equal(await rows.getByRole('button').count(), 0)
  },

  async 'a stuck pin is listed with its reason' () {
    const cid = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
    let pin = JSON.parse(await post('/pins', JSON.stringify({ cid, name: 'twin-absent' }), { 'Content-Type': 'application/json' }))
    // The node responds after a second even if it is still working, and the list doesn't refresh by itself.
    const signal = AbortSignal.timeout(PATIENCE_MS)
    while (['queued', 'pinning'].includes(pin.status)) pin = await (await fetch(`${url}/pins/${pin.requestid}`, { signal })).json()
    assert.equal(pin.status, 'failed')
    await search('twin-', 2)
    await page.getByLabel('Only stuck pins').check()
    await button('Unpin twin-b').waitFor({ state: 'detached' })
    await rows.getByText(`blocks are missing, such as ${cid}`).waitFor()
  },

  async 'a site is previewed, and the preview reaches nothing' () {
    const [first, second] = [await deploy('www', 'First'), await deploy('www', 'Second')]
    await go('Sites')
    await page.getByText('www.localhost').waitFor()
    await assertPreviewed(second, 'Second')
    await assertConfined()
    await button('Preview').nth(1).click()
    await assertPreviewed(first, 'First')
  },

  async 'a site opens at the gateway, where its script cannot use the API' () {
    const [tab] = await Promise.all([browser.waitForEvent('page'), page.getByRole('link', { name: 'Open', exact: true }).first().click()])
    await tab.getByText('read rejected, opener null').waitFor()
    await assertStyled(tab, 'Second')
    assert.equal(new URL(tab.url()).pathname, '/')
    await tab.close()
    assert.doesNotMatch(await post('/api/v0/files/ls'), /intruder/)
  },

  async 'a rollback works, but never overwrites an unseen deploy' () {
    const [second, third] = [await liveCid(), await deploy('www', 'Third')]
    await rollBack()
    await page.getByText('Someone else has deployed').waitFor()
    assert.equal(await liveCid(), third)
    await rollBack()
    await assertPreviewed(second, 'Second')
    assert.equal(await liveCid(), second)
    await assertOnScreen(`www now points to ${second.slice(0, 10)}`)
  },

  async 'the live pin is marked, and found by its CID' () {
    await go('Pins')
    await page.getByLabel('Only stuck pins').uncheck()
    await search('www', 3)
    const cid = await liveCid()
    assert.ok((await rows.filter({ has: page.getByText('live', { exact: true }) }).innerText()).includes(cid))
    await page.getByLabel('Search pins by name or CID').fill(cid)
    await rows.nth(1).waitFor({ state: 'detached' })
    await rows.getByText(cid).waitFor()
  },

  async 'every view shows markup as text, and fits a phone and a desktop' () {
    const name = `${MARKUP}${'W'.repeat(60)}`
    const cid = await deploy(`${name}/?#%`, 'Markup')
    await add(encodeURIComponent(name), 'markup')
    await post(`/api/v0/files/cp?arg=/ipfs/${cid}&arg=/${encodeURIComponent(name)}`)
    // These names can't be set over HTTP, so they are put into the node's responses.
    for (const [path, change] of Object.entries({
      '/overview': ({ members }) => members.forEach((member) => { member.name = MARKUP }),
      '/page/tokens': ({ tokens }) => tokens.push({ name, scope: 'pin', owner: name }),
      '/references': ({ references }) => references.forEach(({ hosts }) => hosts.length && hosts.push(MARKUP)),
      '/page/owners': ({ owners }) => owners.push({ name, used: 95, quota: 100, pins: 1, references: [name] })
    })) await intercept(path, change)
    await page.reload()
    for (const view of ['Overview', 'Sites', 'Files', 'Pins', 'Tokens', 'Owners']) {
      await page.setViewportSize(SCREENS.phone)
      await go(view)
      await page.locator('.view:visible').getByText(MARKUP).first().waitFor()
      if (['Sites', 'Files'].includes(view)) await page.getByRole('link', { name }).click()
      if (view === 'Sites') await assertPreviewed(cid, 'Markup')
      if (view === 'Files') {
        await button('Preview').waitFor()
        await filesLoaded()
        await button('Preview').click()
        await assertStyled(page.frameLocator('#browser iframe').frameLocator('iframe'), 'Markup')
      }
      await assertFits(view)
      assert.equal(await page.locator('img[src=x]').count(), 0)
    }
    await page.getByRole('row', { name: 'ann-site' }).getByText('0 B of 1.0 MiB').waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'a lost quorum and alarms are shown in the words of the node' () {
    await intercept('/overview', (state) => Object.assign(state, {
      health: { verdict: 'no quorum', detail: '', tolerates: 0, problems: [{ node: 2, text: MARKUP }], next_step: 'run `a command`' },
      pin_expiry_paused: true,
      catalog_alarm: 'Catalogs differ.'
    }))
    await go('Overview')
    await page.getByRole('heading', { name: 'No quorum' }).waitFor()
    for (const text of [MARKUP, 'Next step: Run a command', 'Pin expiry is paused', 'Catalogs differ.']) {
      await page.locator('#overview-view').getByText(text).waitFor()
    }
    await assertFits('no-quorum')
    await page.unrouteAll({ behavior: 'wait' })
    await verdict('Degraded')
  },

  async 'a quota is changed, after a typing error' () {
    await go('Owners')
    for (const [quota, shown] of [['none', '0 B, no quota'], ['1MiB', '0 B of 1.0 MiB']]) {
      await button('Change the quota of ann').click()
      for (const [wrong, advice] of [['lots', 'the quota is invalid'], ['10', 'Add a unit']]) {
        await page.getByLabel('New quota').fill(wrong)
        await button('Save').click()
        await page.getByText(advice).waitFor()
      }
      await page.getByLabel('New quota').fill(quota)
      await button('Save').click()
      await page.getByRole('row', { name: 'ann-site' }).getByText(shown).waitFor()
    }
  }
}

const tokenSteps = {
  async 'the first token makes the page ask for one, and a pasted one may have quotes' () {
    if (isProxied) await page.goto(url)
    for (const [name, rights] of Object.entries({
      operator: 'admin', spare: 'read', page: 'pin --owner ann', bob: 'pin --owner bob', cat: 'pin --owner cat'
    })) tokens[name] = blockraft(`token add ${name} --scope ${rights}`)
    await page.locator('#token-dialog').getByText('blockraft token add NAME --scope admin').waitFor()
    await page.keyboard.press('Escape')
    await button('Sign in').click()
    await page.locator('#token').fill('blockraft_operator_…')
    await button('Continue').click()
    assert.match(await page.locator('#token').evaluate((input) => input.validationMessage), /not a token/)
    await enter(`“${tokens.operator}”`)
    await verdict(isProxied ? 'Healthy' : 'Degraded')
  },

  async 'hidden files are uploaded only on request' () {
    const project = join(folder, 'project')
    mkdirSync(join(project, '.git'), { recursive: true })
    for (const path of ['.env', '.git/config', 'main.c']) writeFileSync(join(project, path), path)
    await go('Files')
    for (const names of [['main.c'], ['.env', '.git', 'main.c']]) {
      await page.getByLabel('Include a directory’s hidden files').setChecked(names.length > 1)
      await page.locator('#folder-input').setInputFiles(project)
      await page.locator('#browser').getByRole('link', { name: names[0], exact: true }).waitFor()
      assert.deepEqual(await page.locator('#browser .name').allTextContents(), names)
      assert.equal(await page.getByText('Skipped 2 hidden entries').count(), names.length > 1 ? 0 : 1)
    }
  },

  async 'a cancelled upload promises nothing, and one that was sent cannot be cancelled' () {
    const file = { name: 'single.bin', mimeType: 'application/octet-stream', buffer: randomBytes(2_000_000) }
    const network = await browser.newCDPSession(page)
    const limit = (uploadThroughput) => network.send('Network.emulateNetworkConditions', { offline: false, latency: 0, downloadThroughput: -1, uploadThroughput })
    await network.send('Network.enable')
    await limit(1000)
    await page.locator('#files-input').setInputFiles(file)
    await page.locator('#cancel').click()
    await assertOnScreen('The upload was cancelled. If it was just finishing, look for single.bin in Pins.')
    await limit(-1)
    await network.send('Fetch.enable', { patterns: [{ urlPattern: '*/api/v0/add?*', requestStage: 'Response' }] })
    const [[{ requestId }]] = await Promise.all([once(network, 'Fetch.requestPaused'), page.locator('#files-input').setInputFiles(file)])
    await page.locator('#cancel:disabled').waitFor()
    await network.send('Fetch.continueRequest', { requestId })
    await page.locator('#browser').getByText('Pinned with its directory').waitFor()
    await network.detach()
    assert.deepEqual(readFileSync((await saved(() => button('Download').click())).path), file.buffer)
  },

  async 'Unpin in Files leaves the pins of tenants' () {
    const { Hash: cid } = JSON.parse(await add('of-operator', 'shared', as('operator')))
    for (const name of ['bob', 'cat']) await add(`of-${name}`, 'shared', as(name))
    await page.goto(`${url}/#/${cid}`)
    await page.locator('#browser').getByText(cid).waitFor()
    await button('Unpin').click()
    await page.getByText('It stays pinned by cat, bob.').waitFor()
    await button('Remove the pin').click()
    await page.locator('#browser').getByText('Pinned by cat, bob').waitFor()
    assert.deepEqual([await pinNames('bob'), await pinNames('cat')], [['of-bob'], ['of-cat']])
  },

  async 'a refused action is not repeated under the next token' () {
    await signIn('bob')
    await button('Unpin').click()
    blockraft('token rm bob')
    const removals = []
    page.on('request', (request) => request.url().includes('/pin/rm') && removals.push(request))
    await button('Remove the pin').click()
    await page.locator('#token-dialog').getByText('won’t be repeated').waitFor()
    await enter(tokens.cat)
    await page.locator('#browser').getByText('Pinned', { exact: true }).waitFor()
    assert.deepEqual([removals.length, await pinNames('cat')], [1, ['of-cat']])
  },

  async 'without a quorum, neither the token nor the speed of the node is blamed' () {
    const unverified = { status: 503, body: 'this node can\'t verify the token with a quorum now' }
    const diagnosis = page.locator('#problems').getByText('verify the token with a quorum')
    // A tenant's token passes the local check of the overview, and an unknown one waits for a quorum.
    ;(await hold(/^\/page\/pins$/))(unverified)
    await page.reload()
    await diagnosis.waitFor()
    const respond = await hold(/^\/overview$/)
    await page.reload()
    await page.locator('#problems').getByText('waiting for a quorum').waitFor()
    respond(unverified)
    await diagnosis.waitFor()
    await page.unrouteAll({ behavior: 'wait' })
  },

  async 'a token with the scope read is offered no changes' () {
    await signIn('spare')
    await page.locator('#browser').getByText('Pinned by').waitFor()
    assert.equal(await page.getByRole('button', { name: /^(Files…|Add a separate pin)$/ }).count(), 0)
    for (const view of ['Pins', 'Owners']) {
      await go(view)
      await page.locator('.view:visible tbody tr').first().waitFor()
      assert.equal(await page.getByRole('button', { name: /^(Unpin|Change the quota)/ }).count(), 0)
    }
  },

  async 'a token is revoked only after a confirmation' () {
    const names = async () => (await get('/page/tokens', 'operator')).tokens.map(({ name }) => name)
    await signIn('operator')
    await go('Tokens')
    await button('Revoke spare').click()
    await button('Keep').click()
    assert.ok((await names()).includes('spare'))
    await button('Revoke spare').click()
    await button('Revoke the token').click()
    await page.getByText('The token spare was revoked.').waitFor()
    assert.ok(!(await names()).includes('spare'))
    await button('Revoke page').waitFor()
  },

  async 'an owner sees its own pins and its usage' () {
    await add('of-ann', 'twins', as('page'))
    await signIn('page')
    await page.getByText('1 pin · ann uses 5 B of 1.0 MiB').waitFor()
    await rows.first().waitFor()
    assert.deepEqual(await rows.getByRole('link').allTextContents(), ['of-ann'])
    assert.equal(await page.locator('.notice:visible, .cluster:visible').count(), 0)
    await button('Unpin of-ann').click()
    await button('Remove the pin').click()
    await page.getByText('0 pins · ann uses 0 B').waitFor()
  },

  async 'an owner previews and rolls back only its own site' () {
    const headers = as('page')
    const [older, newer] = [await deploy('ann-site', 'Old', headers), await deploy('ann-site', 'New', headers)]
    await go('Sites')
    await assertPreviewed(newer, 'New')
    await assertConfined()
    assert.deepEqual(await page.locator('#views a:visible, #references a').allTextContents(), ['Sites', 'Files', 'Pins', 'ann-site'])
    await rollBack()
    await assertPreviewed(older, 'Old')
    await assertFits('owner')
    await page.goto(`${url}/#sites/www`)
    await page.getByText('there is no such reference').waitFor()
  },

  async 'a rollback by the operator leaves the version with its tenant' () {
    const [, { cid }] = (await get('/references/ann-site', 'operator')).versions
    await page.goto(`${url}/#sites/ann-site`)
    await signIn('operator')
    await rollBack()
    await assertPreviewed(cid, 'New')
    const { pins } = await get(`/page/pins?search=${cid}`, 'operator')
    assert.deepEqual(new Set(pins.map(({ owner }) => owner)), new Set(['ann']))
  },

  async 'revoking the token in use signs out' () {
    await go('Tokens')
    await button('Revoke operator').click()
    await button('Revoke the token').click()
    await page.locator('#token-dialog').getByText('The token operator was revoked.').waitFor()
    assert.equal(await button('Revoke operator').count(), 0)
  },

  async 'no script of a file ran, and nothing broke' () {
    assert.deepEqual(complaints, [])
    assert.match(await page.title(), /^blockraft/)
  }
}

try {
  for (const [name, step] of Object.entries({ ...isProxied ? {} : steps, ...tokenSteps })) {
    await step()
    console.log(`ok      ${name}`)
  }
} catch (error) {
  console.log(`FAILED  ${error.stack}\n${await page.locator('body').innerText().catch(() => '')}\n${complaints.join('\n')}`)
  process.exitCode = 1
}
await browser.close()
