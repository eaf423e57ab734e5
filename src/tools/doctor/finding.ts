export interface Finding {
  readonly check: string;
  readonly ok: boolean;
  /** One line. If the check has failed, it says why, and then what to do. */
  readonly text: string;
}

export type Report = (finding: Finding) => void;

export const reporter = (report: Report, check: string) => ({
  ok: (text: string): void => report({ check, ok: true, text }),
  fails: (text: string): void => report({ check, ok: false, text }),
});

/**
 * Findings begin with a small letter, because the command line prints them after the name of the check. Names
 * of nodes stay as they are.
 */
export const sentence = (text: string): string =>
  text.replace(/^[a-z]+(?= )/, (word) => word[0]!.toUpperCase() + word.slice(1));
