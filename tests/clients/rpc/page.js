// Uses the web page of a node in a real browser: node page.js http://127.0.0.1:5001 CHROMIUM FOLDER
//
// FOLDER must not exist yet. Another member is killed after the first step, and the page has to say so.
// PINS is the number of pins for the list, at least 120. OWNER_TOKEN is a token of the owner "ann" with a quota of 1 MiB.
// PICTURE names a file for a picture of the page.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

import { chromium } from 'playwright-core'

const PATIENCE_MS = 30_000
const MANY = 130
const PINS = Number(process.env.PINS ?? 120)

const [url, program, folder] = process.argv.slice(2)
if (!folder) {
  console.error('usage: node page.js http://HOST:PORT CHROMIUM FOLDER')
  process.exit(2)
}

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
  args: ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
})
browser.setDefaultTimeout(PATIENCE_MS)
const page = browser.pages()[0] ?? await browser.newPage()
const complaints = []
page.on('pageerror', (error) => complaints.push(error.message))
page.on('dialog', (dialog) => complaints.push(`a dialog: ${dialog.message()}`))
page.on('console', (message) => {
  if (/Content Security Policy/.test(message.text())) complaints.push(message.text())
})

const button = (name) => page.getByRole('button', { name, exact: true })
const saved = async (act) => {
  const [download] = await Promise.all([page.waitForEvent('download'), act()])
  assert.equal(await download.failure(), null)
  return { name: download.suggestedFilename(), path: await download.path() }
}
const rows = page.locator('#pins tbody tr')
const search = async (text, count) => {
  await page.getByLabel('Search pins by name').fill(text)
  await page.waitForFunction(([text, count]) => {
    const found = [...document.querySelectorAll('#pins tbody a')]
    return found.length === count && found.every((link) => link.textContent.includes(text.toLowerCase()))
  }, [text, count])
}
const post = async (path, body, headers) => {
  const answer = await fetch(`${url}${path}`, { method: 'POST', body, headers })
  const text = await answer.text()
  assert.ok(answer.ok, text)
}
const add = (name, text, headers) => {
  const form = new FormData()
  form.append('file', new Blob([text]), 'file')
  return post(`/api/v0/add?cid-version=1&pin-name=${name}`, form, headers)
}
const steps = {
  async 'the page shows all members' () {
    await page.goto(url)
    await page.getByText('All 3 members reachable').waitFor()
    if (process.env.PICTURE) {
      await rows.first().waitFor()
      await page.locator('#references').getByRole('link', { name: 'www', exact: true }).waitFor()
      await page.screenshot({ path: process.env.PICTURE, fullPage: true })
    }
  },

  async 'a dropped folder is stored' () {
    const { x, y, width, height } = await page.locator('#drop').boundingBox()
    const mouse = await browser.newCDPSession(page)
    for (const type of ['dragEnter', 'dragOver', 'drop']) {
      const data = { items: [], files: [source], dragOperationsMask: 1 }
      await mouse.send('Input.dispatchDragEvent', { type, x: x + width / 2, y: y + height / 2, data })
    }
    await page.getByText('Stored and pinned.').waitFor()
  },

  async 'the folder is browsed in pages' () {
    const cid = await page.locator('#uploaded-cid').textContent()
    assert.match(cid, /^bafy/)
    for (const name of ['notes.txt', '<img src=x onerror=alert(1)>.html', 'empty']) {
      await page.locator('#browser').getByRole('link', { name, exact: true }).waitFor()
    }
    await page.getByRole('link', { name: 'many', exact: true }).click()
    await page.getByRole('link', { name: '000', exact: true }).waitFor()
    await button('Next').click()
    await page.getByRole('link', { name: '129', exact: true }).waitFor()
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
    }
    await button(`Download ${name}`).waitFor()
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
    await rows.filter({ hasText: cid }).waitFor()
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
    await page.locator('#folders').getByRole('link', { name: 'album', exact: true }).click()
    await page.locator('#browser nav').getByText('album').waitFor()
    await page.locator('#browser').getByRole('link', { name: 'notes.txt', exact: true }).waitFor()
    await page.locator('#references').getByRole('link', { name: 'www', exact: true }).waitFor()
  },

  async 'the page says that a member is away' () {
    await page.getByText(/Node \d is unreachable\./).waitFor()
    await page.getByText('2 of 3 members reachable').waitFor()
  },

  async 'many pins are paged and searched' () {
    let next = 0
    await Promise.all(Array.from({ length: 16 }, async () => {
      while (next < PINS) await add(`bulk-${next}.`, `bulk ${next++}`)
    }))
    await page.reload()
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
    await post('/pins', JSON.stringify({ cid, name: 'twin-absent' }), { 'Content-Type': 'application/json' })
    await search('twin-', 2)
    await page.getByLabel('Only stuck pins').check()
    await button('Unpin twin-b').waitFor({ state: 'detached' })
    await rows.getByText(`blocks are missing, such as ${cid}`).waitFor()
  },

  async 'an owner sees its own pins and its usage' () {
    const token = process.env.OWNER_TOKEN
    // Behind a proxy, requests from this machine need a token too.
    const proxy = { Via: '1.1 proxy' }
    await add('of-ann', 'twins', { ...proxy, Authorization: `Bearer ${token}` })
    await page.setExtraHTTPHeaders(proxy)
    await page.goto(url)
    await page.locator('#token').fill(token)
    await button('Continue').click()
    await page.getByText('1 pin · ann uses 5 B of 1.0 MiB').waitFor()
    assert.deepEqual(await rows.getByRole('link').allTextContents(), ['of-ann'])
    assert.equal(await page.locator('.notice:visible, .cluster:visible').count(), 0)
    await button('Unpin of-ann').click()
    await button('Remove the pin').click()
    await page.getByText('0 pins · ann uses 0 B').waitFor()
  },

  async 'no script of a file ran, and nothing broke' () {
    assert.deepEqual(complaints, [])
    assert.match(await page.title(), /^blockraft/)
  }
}

try {
  for (const [name, step] of Object.entries(steps)) {
    await step()
    console.log(`ok      ${name}`)
  }
} catch (error) {
  console.log(`FAILED  ${error.stack}\n${await page.locator('body').innerText().catch(() => '')}\n${complaints.join('\n')}`)
  process.exitCode = 1
}
await browser.close()
