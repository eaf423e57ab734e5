import { shared } from '../copies.ts';
import type { Env } from './index.ts';

/**
 * A simulation sets `env`. It returns the environment of the simulated program whose code runs, for nodes
 * that this program starts.
 */
export const simulated: { env?: () => Env | undefined } = shared('simulated', () => ({}));
