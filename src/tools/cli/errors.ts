/** The command line is wrong, so the command has changed nothing. */
export class UsageError extends Error {
  constructor(message: string) {
    super(message);
    this.name = 'UsageError';
  }
}

export class CannotConnectError extends Error {
  readonly peer: string;

  constructor(peer: string, cause: unknown) {
    super(`cannot connect to ${peer}`, { cause });
    this.name = 'CannotConnectError';
    this.peer = peer;
  }
}

/** An error whose message has a shell script. `errorLine` keeps the lines of that message. */
export class ScriptError extends Error {}

export function exitCode(error: unknown): 1 | 2 | 3 {
  if (error instanceof UsageError) return 2;
  return error instanceof CannotConnectError ? 3 : 1;
}

/** Returns the messages of an error and its causes in one line, without repetitions. */
export function messageOf(error: unknown): string {
  const parts: string[] = [];
  let current: unknown = error;
  for (let depth = 0; current !== undefined && current !== null && depth < 4; depth += 1) {
    const text = current instanceof Error ? current.message || current.name : String(current);
    if (!parts.some((part) => part.includes(text))) parts.push(text);
    current = current instanceof Error ? current.cause : undefined;
  }
  return parts.join(': ').replace(/\s*[\r\n]+\s*/g, ' ') || 'unknown error';
}

export function errorLine(error: unknown): string {
  const line = error instanceof ScriptError ? error.message : messageOf(error);
  const advice =
    error instanceof CannotConnectError
      ? `${line.endsWith('.') ? '' : '.'} To find the reason, run: beamish doctor ${error.peer}`
      : '';
  return `beamish: ${line}${advice}`;
}
