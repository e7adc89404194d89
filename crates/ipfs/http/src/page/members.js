// The table of `blockraft status`: what each member reports about itself.

import { badge, count, element, note, size, span, table, visible } from './elements.js'

const COLUMNS = ['Member', 'Role', 'Version', 'Lag (entries)', 'Stored', 'Reaches', 'Disk', 'Copies']

export const nameOf = ({ node, name }) => name ? visible(name) : `Node ${node}`

export function memberTable (state) {
  const shown = table('members', COLUMNS, state.members.map((member) => [identity(member, state), ...facts(member)]))
  // The cause of a missing report takes the place of the other columns.
  for (const { cells } of shown.tBodies[0].rows) {
    if (cells.length < COLUMNS.length) Object.assign(cells[1], { colSpan: COLUMNS.length - 1, className: 'silent' })
  }
  return shown
}

function identity (member, state) {
  const detail = [member.name && `node ${member.node}`, member.address && visible(member.address)].filter(Boolean).join(' · ')
  return [nameOf(member), member.node === state.node ? badge('this node') : null, note(detail)]
}

function facts ({ report, error, kind, connected, round_trip_ms: roundTrip }) {
  if (!report) {
    return [[element('span', { className: 'state bad' }, `${kind}, ${connected ? 'no report' : 'unreachable'}`), note(error && visible(error))]]
  }
  const { store, damaged, repaired, unrepairable, last_scrub: scrubbed } = report
  return [
    [element('span', { className: report.role === 'leader' ? 'leads' : '' }, report.role), note(`term ${report.term}`),
      note(report.leader == null ? 'no leader' : report.role !== 'leader' && `follows node ${report.leader}`)],
    [visible(report.release), note(`up ${span(report.uptime_ms / 1000)}`)],
    [number(report.lag), note(`applied ${number(report.applied)}`), note(`commit ${number(report.commit)}`)],
    [size(report.bytes), note(count(report.blocks, 'block'))],
    [report.reaches.join(', ') || '–', note(connected && roundTrip != null && `${roundTrip.toFixed(1)} ms away`)],
    [report.free_bytes == null ? '–' : `${size(report.free_bytes)} free`, note(store, store === 'working' ? 'quiet' : 'bad')],
    [report.lacks_copies ? element('span', { className: 'warn' }, 'incomplete') : `${number(damaged)} damaged`,
      note(report.lacks_copies && damaged && `${number(damaged)} damaged`),
      note(repaired && `${number(repaired)} repaired`), note(unrepairable && `${number(unrepairable)} unrepairable`, 'bad'),
      note(scrubbed == null ? 'never scrubbed' : `scrubbed ${span(Date.now() / 1000 - scrubbed)} ago`)]
  ]
}

const number = (value) => value?.toLocaleString('en') ?? '–'
