// Line graphs of the last five minutes, from samples that this tab takes while it is visible.

import { badge, element, size } from './elements.js'

const WINDOW_MS = 300_000
/** No line connects samples that are further apart. */
const GAP_MS = 15_000
/** The number of line styles in the stylesheet. */
const STYLES = 5

const decimal = (value) => value.toLocaleString('en', { maximumFractionDigits: value < 10 ? 1 : 0 })

/** A sample has a time, and a value for each line's name. `base` is the factor between two units. */
const requests = { title: 'Requests', scope: 'this node', unit: 'Per second', base: 10, format: decimal, samples: [] }
const throughput = { title: 'Throughput', scope: 'cluster', unit: 'Net change of stored data', base: 1024, format: (bytes) => `${size(bytes)}/s`, samples: [] }
const lag = { title: 'Lag', scope: 'cluster', unit: 'Committed entries not yet applied', base: 10, format: decimal, samples: [] }

let previous = null

/** Turns the node's counters into rates. */
export function recordActivity (counters) {
  const [before, time] = [previous, performance.now()]
  previous = { ...counters, time }
  if (!before || time - before.time > GAP_MS) return
  const rate = (name) => (counters[name] - before[name]) * 1000 / (time - before.time)
  const rates = [['HTTP', rate('http_requests')], ['Block reads', rate('block_reads')], ['Block writes', rate('block_writes')]]
  // Counters fall only when the node restarts.
  if (rates.some(([, value]) => value < 0)) return
  record(requests, rates)
  record(throughput, [['Added', Math.max(0, rate('bytes'))], ['Deleted', Math.max(0, -rate('bytes'))]])
}

/** Takes pairs of a member's name and its lag, if known. */
export const recordLag = (lags) => record(lag, lags)

const record = (graph, values) => graph.samples.push({ time: performance.now(), values: new Map(values) })

/** Drops the samples that have left the window, and draws the others. */
export function graphs () {
  const [now, all] = [performance.now(), [requests, throughput, lag]]
  for (const graph of all) graph.samples = graph.samples.filter(({ time }) => now - time <= WINDOW_MS)
  // The graphs share a time axis, which grows with the samples.
  const start = Math.min(...all.map(({ samples }) => samples[0]?.time ?? now))
  return all.map((graph) => element('figure', { className: 'graph' },
    element('figcaption', {}, element('strong', {}, graph.title), badge(graph.scope), element('span', { className: 'quiet small block' }, graph.unit)),
    ...graph.samples.length < 2 ? [element('p', { className: 'empty quiet small' }, 'Collecting samples…')] : drawn(graph, start, now)))
}

function drawn ({ title, base, format, samples }, start, now) {
  const latest = samples.at(-1)
  const names = [...latest.values.keys()]
  const top = roundedUp(Math.max(2, ...samples.flatMap(({ values }) => names.map((name) => values.get(name) ?? 0))), base)
  const seconds = Math.round((now - start) / 1000)
  const path = (name) => samples.map(({ time, values }, at) => {
    if (values.get(name) == null) return ''
    const before = samples[at - 1]
    const isJoined = before?.values.get(name) != null && time - before.time <= GAP_MS
    return `${isJoined ? 'L' : 'M'}${(100 * (time - start) / (now - start)).toFixed(2)} ${(100 - 100 * values.get(name) / top).toFixed(2)}`
  }).join('')
  const line = (d, at) => svg('path', { d, class: `line line-${at % STYLES}` })
  const current = (name) => latest.values.get(name) == null || now - latest.time > GAP_MS ? '–' : format(latest.values.get(name))
  const axis = (kind, labels) => element('div', { className: `${kind} quiet` }, ...labels.map((label) => element('span', {}, label)))
  return [
    element('div', { className: 'plot' },
      axis('y-axis', [top, top / 2, 0].map(format)),
      svg('svg', { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} over time` },
        svg('path', { d: 'M0 0H100M0 50H100M0 100H100', class: 'grid' }), ...names.map((name, at) => line(path(name), at))),
      axis('x-axis', [`${seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`} ago`, 'now'])),
    element('ul', { className: 'legend small' }, ...names.map((name, at) => element('li', {},
      svg('svg', { viewBox: '0 0 22 8', 'aria-hidden': 'true' }, line('M0 4H22', at)), `${name} `, element('strong', {}, current(name)))))
  ]
}

/** The next value that has a round half too. */
function roundedUp (value, base) {
  const unit = base ** Math.floor(Math.log(value) / Math.log(base))
  return unit * ([1, 2, 4, 10, 20, 40, 100, 200, 400].find((step) => value <= step * unit) ?? base)
}

function svg (tag, attributes, ...children) {
  const made = document.createElementNS('http://www.w3.org/2000/svg', tag)
  for (const [name, value] of Object.entries(attributes)) made.setAttribute(name, value)
  made.append(...children)
  return made
}
