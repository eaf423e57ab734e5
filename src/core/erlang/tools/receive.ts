import { CallTimeoutError } from '../../errors.ts';
import type { Self } from '../../process/index.ts';

export async function receiveWithin(self: Self, timeoutMs: number): Promise<unknown> {
  try {
    return await self.receive({ timeout: timeoutMs });
  } catch (error) {
    if (error instanceof CallTimeoutError) return undefined;
    throw error;
  }
}
