export type Query = Readonly<Record<string, string>>;

/** Answers the page's questions if there is no server: in a simulation's report, the recorded run does it. */
export interface Source {
  /** Calls `receive` with the answer, now and whenever it changes. Returns a function that ends this. */
  watch(path: string, query: Query, receive: (data: unknown, error?: string) => void): () => void;
}
