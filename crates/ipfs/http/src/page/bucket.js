// The figures about the cluster's bucket. The address is a text, and never markup.

import { element, figure, size } from './elements.js'

const PHASES = { probing: 'Bucket (testing access)', detaching: 'Bucket (detaching)' }

/** The children of the bucket's section. */
export const bucketParts = (bucket) => [
  element('h2', { id: 'bucket-title' }, PHASES[bucket.phase] ?? 'Bucket'),
  bucket.folder && element('p', { className: 'cid quiet' }, bucket.folder),
  element('dl', { className: 'figures' },
    figure('Upload backlog', size(bucket.backlog_bytes)),
    figure('In the bucket', size(bucket.cold_bytes)),
    figure('Checkpoint', bucket.last_checkpoint == null
      ? 'none yet'
      : new Date(bucket.last_checkpoint * 1000).toLocaleString('en', { dateStyle: 'short', timeStyle: 'short' })),
    figure('Cold reads', share(bucket.cold_reads + bucket.failed_reads, bucket.reads)),
    figure('Cache hits', share(bucket.cache_hits, bucket.cold_reads)),
    figure('Failed reads', bucket.failed_reads.toLocaleString('en')),
    figure('Requests', bucket.requests.toLocaleString('en')),
    figure('Failed requests', bucket.failed_requests.toLocaleString('en')),
    bucket.local_bytes_max == null ? null : figure('Local blocks', `${size(bucket.local_bytes)} of ${size(bucket.local_bytes_max)}`)),
  element('p', { className: 'quiet small' }, 'Reads and requests are counted on this node since it started.')
]

const share = (part, all) => all ? `${Math.min(100, Math.round(100 * part / all))} %` : '–'
