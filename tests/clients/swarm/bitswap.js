// As much of Bitswap 1.2 as `load.js` needs, without any check of what it sends.
import { varint } from 'multiformats'

export const PROTOCOL = '/ipfs/bitswap/1.2.0'

// CID version 1, raw, SHA-256 of 32 bytes.
const RAW_PREFIX = Buffer.from([1, 0x55, 0x12, 32])

export const number = (value) => varint.encodeTo(value, Buffer.alloc(varint.encodingLength(value)))
export const framed = (...parts) => Buffer.concat([number(parts.reduce((sum, part) => sum + part.length, 0)), ...parts])
const field = (tag, ...parts) => Buffer.concat([number(tag * 8 + 2), framed(...parts)])

export const wants = (cids) => framed(field(1, ...cids.map((cid) => field(1, field(1, cid.bytes)))))
export const rawBlock = (bytes) => framed(field(3, field(1, RAW_PREFIX), field(2, bytes)))

export const hasWants = (message) => values(message, 1).some((list) => values(list, 1).length > 0)
export const blocksOf = (message) => values(message, 3).flatMap((block) => values(block, 2))

// The values of a field with a length. Bitswap's other fields are numbers.
function values(message, tag) {
  const found = []
  for (let at = 0; at < message.length; ) {
    const [key, keyLength] = varint.decode(message, at)
    const [value, valueLength] = varint.decode(message, at + keyLength)
    at += keyLength + valueLength
    if (key % 8 !== 2) continue
    if (key >> 3 === tag) found.push(message.subarray(at, at + value))
    at += value
  }
  return found
}

export async function* messages(stream) {
  let [chunks, length, needed] = [[], 0, 1]
  for await (const chunk of stream) {
    chunks.push(chunk.subarray())
    length += chunk.byteLength
    while (needed <= length) {
      const bytes = chunks.length === 1 ? chunks[0] : Buffer.concat(chunks)
      const hasLength = bytes.subarray(0, 5).some((byte) => byte < 0x80)
      const [body, head] = hasLength ? varint.decode(bytes) : [1, length]
      needed = head + body
      chunks = [bytes]
      if (length < needed) break
      yield bytes.subarray(head, needed)
      ;[chunks, length, needed] = [[bytes.subarray(needed)], length - needed, 1]
    }
  }
}
