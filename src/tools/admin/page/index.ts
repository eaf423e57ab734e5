/**
 * The page of the dashboard, which runs in the browser. It is written with Preact, and `npm run build` puts
 * it into one HTML file.
 *
 * Read `main.tsx` first. `data.ts` gets the data: from the server (`../dashboard/`), or from the recorded run
 * in the report of a simulation (`run.ts`).
 */
export {};
