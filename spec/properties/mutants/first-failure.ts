/** A program that runs a property with each seed, and prints the first seed that fails. Its arguments are the property's name and the seeds. */
import type { Property } from '../common.ts';
import { PROPERTIES, RUN_RULES } from '../properties.ts';

const [name, ...seeds] = process.argv.slice(2);
const properties: Readonly<Record<string, Property>> = { ...PROPERTIES, ...RUN_RULES };
const property = properties[name!]!;

async function firstFailure(): Promise<{ readonly seed: number; readonly message: string } | null> {
  for (const seed of seeds.map(Number))
    try {
      await property(seed);
    } catch (error) {
      return { seed, message: error instanceof Error ? error.message : String(error) };
    }
  return null;
}

const failure = await firstFailure();
// A failed simulation may still be open.
process.stdout.write(`\n${JSON.stringify(failure)}`, () => process.exit());
