/**
 * Tools that look at a running cluster from outside. They use a node as any program does.
 *
 * - `inspect/` asks nodes questions, and changes them.
 * - `doctor/` finds out why nodes do not connect.
 * - `admin/` serves health checks, metrics and the dashboard over HTTP.
 * - `cli/` is the command `beamish`, which uses the other three.
 */
export {};
