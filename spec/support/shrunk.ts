import * as fc from 'fast-check';

/** Runs a property that must fail, and returns the smallest arguments for which it does. */
export async function shrunk<Args>(property: fc.Property<Args>, options: fc.Parameters<Args>): Promise<Args> {
  let smallest = null as Args | null;
  await fc.assert(property, {
    ...options,
    noDefaultPlugins: true,
    plugins: [
      () => ({
        onAllRunsComplete: ({ counterexample }) => {
          smallest = counterexample;
        },
      }),
    ],
  });
  if (smallest === null) throw new Error('the property should fail, but has no counterexample');
  return smallest;
}
