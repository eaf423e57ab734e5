/** Whether the permission model of Node.js, or that of Deno, has refused a step. */
export function isDenied(error: unknown): boolean {
  const { code, name } = (error ?? {}) as { readonly code?: unknown; readonly name?: unknown };
  return code === 'ERR_ACCESS_DENIED' || name === 'NotCapable';
}

/** Runs a test such as `existsSync()`, which throws for a path that the program may not read. */
export function isVisible(test: () => boolean): boolean {
  try {
    return test();
  } catch (error) {
    if (isDenied(error)) return false;
    throw error;
  }
}
