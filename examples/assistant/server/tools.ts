/** What the model may do. Each call of `execute` is a step of the turn. */
import { type ToolExecutionOptions, tool } from 'ai';
import type { StepContext } from 'beamish';
import { z } from 'zod';

export const tools = {
  sendMail: tool({
    description: 'Sends an email.',
    inputSchema: z.object({ to: z.string(), text: z.string() }),
    // The example only prints the mail. A real tool gives `idempotencyKey` to its mail service, because a step
    // runs again after an error, or if the node is killed before the result is stored.
    execute: async (mail, { context }: ToolExecutionOptions<Pick<StepContext, 'idempotencyKey'>>) => {
      console.log(`mail ${context.idempotencyKey}: ${JSON.stringify(mail)}`);
      return 'The mail is sent.';
    },
  }),
};
export type Tools = typeof tools;
