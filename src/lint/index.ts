/** `beamish/lint`: a plugin for ESLint and oxlint. */
const CLOCK_IN_UNTIL =
  "CallExpression[callee.property.name='task'] CallExpression[callee.name='until'] > :function " +
  "CallExpression[callee.object.name='Date'][callee.property.name='now']";

const replay = {
  create: (context: { report(finding: object): void }) => ({
    [CLOCK_IN_UNTIL]: (node: object) =>
      context.report({ node, message: 'Time alone causes no check of until(). Use its option timeout.' }),
  }),
};

const plugin = { meta: { name: 'beamish' }, rules: { replay } };
const recommended = { plugins: { beamish: plugin }, rules: { 'beamish/replay': 'error' } };
export default { ...plugin, configs: { recommended } };
