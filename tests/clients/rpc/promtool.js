// Lets Prometheus judge a node's metrics, and the alert rules: node promtool.js http://127.0.0.1:5001 PROMTOOL RULES

import { spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'

const [url, promtool, rules] = process.argv.slice(2)
if (!rules) {
  console.error('usage: node promtool.js http://HOST:PORT PROMTOOL RULES')
  process.exit(2)
}

const input = await (await fetch(`${url}/metrics`)).text()
const alerts = ['test', 'rules', join(dirname(rules), 'alerts.test.yml')]
for (const [name, question] of Object.entries({ metrics: ['check', 'metrics'], rules: ['check', 'rules', rules], alerts })) {
  const { status, stdout, stderr, error } = spawnSync(promtool, question, { input, encoding: 'utf8' })
  // Some remarks on metrics don't change the status.
  const isGood = status === 0 && !stderr.trim()
  console.log(`${isGood ? 'ok     ' : 'FAILED '} ${name}${isGood ? '' : `\n${error ?? ''}${stdout}${stderr}`}`)
  if (!isGood) process.exitCode = 1
}
