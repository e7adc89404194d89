// Stores blocks, files and directories, and notes what the node acknowledged: node store.js http://127.0.0.1:5001 LIST
//
// No write may fail, not even while the cluster elects a leader.

import { createHash, randomBytes } from 'node:crypto'
import { appendFileSync } from 'node:fs'

import { create } from 'kubo-rpc-client'

const ROUNDS = 40

const [url, list] = process.argv.slice(2)
if (!list) {
  console.error('usage: node store.js http://HOST:PORT LIST')
  process.exit(2)
}
const ipfs = create({ url })

const note = (cid, path, bytes) => {
  const sha256 = createHash('sha256').update(bytes).digest('hex')
  appendFileSync(list, JSON.stringify({ cid: cid.toString(), path, sha256 }) + '\n')
}

for (let round = 1; round <= ROUNDS; round++) {
  const [block, file, inside] = [randomBytes(50_000), randomBytes(600_000), randomBytes(300)]
  note(await ipfs.block.put(block), '', block)
  note((await ipfs.add(file)).cid, '', file)
  const folder = await ipfs.add({ path: 'a b.bin', content: inside }, { wrapWithDirectory: true })
  note(folder.cid, '/a%20b.bin', inside)
  console.log(`ok      round ${round}`)
}
