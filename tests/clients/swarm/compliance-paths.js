// A hook of Node.js that replaces constants of the compliance suite, which has no settings for its paths.
let replaced

export function initialize(constants) {
  replaced = Object.entries(constants).map(([name, value]) => `export const ${name} = ${JSON.stringify(value)}`)
}

export function load(url, context, next) {
  if (!url.endsWith('/pinning-service-compliance/dist/src/utils/constants.js')) return next(url, context)
  const source = [`export * from ${JSON.stringify(`${url}?original`)}`, ...replaced].join('\n')
  return { format: 'module', shortCircuit: true, source }
}
