/** What the model may do if the user allows it. */

export const TOOLS = [
  {
    type: 'function',
    function: {
      name: 'send_mail',
      description: 'Sends an email.',
      parameters: {
        type: 'object',
        properties: { to: { type: 'string' }, text: { type: 'string' } },
        required: ['to', 'text'],
      },
    },
  },
];

/**
 * Returns the result for the model. The example only prints the mail. A real tool gives `idempotencyKey` to
 * its mail service, because a step runs again if the node is killed before the result is stored.
 */
export function runTool(call: { name: string; arguments: string }, idempotencyKey: string): string {
  if (call.name !== 'send_mail') return `There is no tool ${call.name}.`;
  console.log(`mail ${idempotencyKey}: ${JSON.stringify(call.arguments)}`);
  return 'The mail is sent.';
}
