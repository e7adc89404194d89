// Module hooks that replace constants of the compliance suite, which has no settings for its paths.
export const replacing = (constants) => ({
  load(url, context, next) {
    if (!url.endsWith('/pinning-service-compliance/dist/src/utils/constants.js')) return next(url, context)
    const replaced = Object.entries(constants).map(([name, value]) => `export const ${name} = ${JSON.stringify(value)}`)
    const source = [`export * from ${JSON.stringify(`${url}?original`)}`, ...replaced].join('\n')
    return { format: 'module', shortCircuit: true, source }
  }
})
