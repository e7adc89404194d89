// Visits web sites under their subdomains in a real browser: node site.js http://127.0.0.1:5001 http://127.0.0.1:8080 CHROMIUM FOLDER
//
// FOLDER must not exist yet. The gateway has default settings.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'

import { chromium } from 'playwright-core'

const PATIENCE_MS = 30_000

const [api, gateway, program, folder] = process.argv.slice(2)
if (!folder) {
  console.error('usage: node site.js http://HOST:PORT http://HOST:PORT CHROMIUM FOLDER')
  process.exit(2)
}

/** Calls the RPC, and returns the last JSON line of the response. */
const rpc = async (command, body) => {
  const response = await fetch(new URL(`/api/v0/${command}`, api), { method: 'POST', body })
  const text = await response.text()
  assert.equal(response.status, 200, `${command}: ${text}`)
  return JSON.parse(text.trim().split('\n').at(-1))
}
const publish = async (files) => {
  const form = new FormData()
  for (const [path, content] of Object.entries(files)) form.append('file', new Blob([content]), encodeURIComponent(path))
  return (await rpc('add?cid-version=1&wrap-with-directory=true', form)).Hash
}
const subdomain = (root) => `http://${root}.ipfs.localhost:${new URL(gateway).port}`
const isPinned = async (root) => root in ((await rpc('pin/ls?type=recursive')).Keys ?? {})

const secret = randomUUID()
const shop = await publish({
  'index.html': '<!DOCTYPE html><title>shop</title><main></main><script type="module" src="/assets/app.js"></script>',
  'assets/app.js': `
    const { greeting } = await (await fetch('/assets/data.json')).json()
    document.querySelector('main').textContent = greeting + ' at ' + location.pathname + location.search`,
  'assets/data.json': '{"greeting":"hello"}',
  'gone.html': '<!DOCTYPE html><main>no such page</main>',
  _redirects: '/old/:id /items/:id 301\r\n/private/* /gone.html 404\r\n/* /index.html 200\r\n'
})
const other = await publish({ 'index.html': `<!DOCTYPE html><title>other</title><main>${randomUUID()}</main>` })

// Playwright wants a whole path.
const executablePath = execFileSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' }).trim()
const browser = await chromium.launchPersistentContext(join(folder, 'browser'), {
  executablePath,
  headless: true,
  args: ['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync']
})
browser.setDefaultTimeout(PATIENCE_MS)
const page = browser.pages()[0] ?? await browser.newPage()

/** Stores the secret at one address, and names the ways in which a page at another address finds it. */
const leaks = async (owner, stranger) => {
  await page.goto(owner)
  await page.evaluate((secret) => {
    localStorage.setItem('secret', secret)
    document.cookie = `secret=${secret}; path=/`
  }, secret)
  await page.goto(stranger)
  const found = await page.evaluate(async (owner) => {
    const frame = Object.assign(document.createElement('iframe'), { src: owner })
    await new Promise((resolve) => {
      frame.onload = resolve
      document.body.append(frame)
    })
    let framed
    try {
      framed = frame.contentWindow.localStorage.getItem('secret')
    } catch (error) {
      framed = error.name
    }
    return { storage: localStorage.getItem('secret'), cookie: document.cookie, frame: framed }
  }, owner)
  return Object.keys(found).filter((way) => found[way]?.includes(secret))
}

/** Lets the open page ask for the removal of a pin, and returns the status that the browser got. */
const unpin = async (base, root, options) => {
  const url = new URL(`/api/v0/pin/rm?arg=${root}`, base).href
  const [response] = await Promise.all([
    page.waitForResponse(url),
    page.evaluate(([url, options]) => fetch(url, { method: 'POST', mode: 'no-cors', ...options }).then(() => {}, () => {}), [url, options])
  ])
  return response.status()
}

const steps = {
  async 'a single-page site with absolute paths works at any depth' () {
    for (const path of ['/', '/items/7/reviews']) {
      assert.equal((await page.goto(subdomain(shop) + path)).status(), 200)
      await page.getByText(`hello at ${path}`, { exact: true }).waitFor()
    }
  },

  async 'its rules redirect, and name an error page' () {
    await page.goto(`${subdomain(shop)}/old/7?colour=red`)
    await page.getByText('hello at /items/7?colour=red', { exact: true }).waitFor()
    assert.equal((await page.goto(`${subdomain(shop)}/private/a`)).status(), 404)
    await page.getByText('no such page').waitFor()
  },

  async 'another site finds neither its storage nor its cookies' () {
    assert.deepEqual(await leaks(subdomain(shop), subdomain(other)), [])
  },

  async 'control: under the path gateway, the other site finds both' () {
    const path = (root) => new URL(`/ipfs/${root}/`, gateway).href
    assert.deepEqual(await leaks(path(shop), path(other)), ['storage', 'cookie', 'frame'])
  },

  async 'a site cannot call the RPC' () {
    await page.goto(subdomain(other))
    const port = new URL(api).port
    for (const base of [api, `http://localhost:${port}`, `http://${other}.ipfs.localhost:${port}`]) {
      for (const referrerPolicy of ['origin', 'no-referrer']) assert.equal(await unpin(base, shop, { referrerPolicy }), 403)
    }
    assert.equal(await unpin(subdomain(other), shop, {}), 405)
    assert.ok(await isPinned(shop))
  },

  async "control: the same call from the node's own page removes the pin" () {
    await page.goto(api)
    assert.equal(await unpin(api, shop, {}), 200)
    assert.ok(!await isPinned(shop))
  }
}

try {
  for (const [name, step] of Object.entries(steps)) {
    await step()
    console.log(`ok      ${name}`)
  }
} catch (error) {
  console.log(`FAILED  ${error.stack}\n${await page.locator('body').innerText().catch(() => '')}`)
  process.exitCode = 1
}
await browser.close()
