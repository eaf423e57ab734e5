import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { ConvergenceError, converged, mermaid, SimCluster } from '../../../src/testing/index.ts';
import { startAll } from '../../support/simulated.ts';

const NAMES = ['a@a.sim', 'b@b.sim', 'c@c.sim'] as const;
const [A, B, C] = NAMES;

async function three(seed = 1) {
  const cluster = new SimCluster({ seed });
  await startAll(cluster, NAMES);
  await cluster.until(converged, { withinMs: 10_000 });
  return cluster;
}

describe('a ConvergenceError', () => {
  it('contains the table of connections, the last events of each node, and the command that repeats the run', async () => {
    await using cluster = await three(42);
    cluster.partition([C], [A, B]);
    await cluster.advance(90_000);
    const failure = (await cluster
      .until(() => converged(cluster) === true && cluster.node(C).nodes('connected').length === 2, {
        withinMs: 1_000,
      })
      .catch((error: unknown) => error)) as ConvergenceError;
    expect(failure).toBeInstanceOf(ConvergenceError);
    expect(failure.message).toContain('(seed 42)');
    expect(failure.message).toContain('a a@a.sim  .  +  x');
    expect(failure.message).toContain('c c@c.sim  x  x  .');
    for (const name of ['network', ...NAMES]) expect(failure.message).toContain(`last events of ${name}`);
    expect(failure.replay).toMatch(/^BEAMISH_SIM_SEED=42 .*spec\/testing\/simulation\/reports\.spec\.ts$/);
    expect(failure.message).toContain(failure.replay);
    expect(failure.message).toContain("report: cluster.report('story.html')");
  });

  it('contains what a node logged about the node that it cannot connect to', async () => {
    await using cluster = new SimCluster({ seed: 3 });
    await cluster.start(A);
    await cluster.start(B, { cookie: 'another' });
    await expect(cluster.until(converged, { withinMs: 20_000 })).rejects.toThrow(
      /is not connected to .* last logged about .*cookie.*replay:/s,
    );
  });

  it('says which node has not tried to connect again after the network was repaired', async () => {
    await using cluster = await three();
    cluster.partition([C], [A, B]);
    await cluster.advance(100_000);
    // `heal` does not change these settings. So C and the other nodes get no gossip from each other, and do not try to connect again.
    for (const name of [A, B]) {
      cluster.link(name, C, { loss: 1 });
      cluster.link(C, name, { loss: 1 });
    }
    await cluster.advance(100_000);
    cluster.heal();
    const failure = (await cluster
      .until(converged, { withinMs: 1_000 })
      .catch((error: unknown) => error)) as ConvergenceError;
    expect(failure.reason).toBe(`${A} is not connected to ${C}`);
    const lines = failure.message.split('\n').slice(1, 5);
    expect(lines[0]).toMatch(
      /^ {2}a@a\.sim has not tried to connect to c@c\.sim again after the heal at 200\.\d+ s \(last try at .*\); its last datagram from c@c\.sim came at [\d.]+ s$/,
    );
    expect(lines[1]).toMatch(/^ {2}c@c\.sim has not tried to connect to a@a\.sim (again )?after the heal/);
    expect(lines[2]).toMatch(/^ {2}a@a\.sim last lost c@c\.sim at [\d.]+ s: c@c\.sim: net_tick_timeout$/);
  });

  it('shows the option `replay` if it is given', async () => {
    await using cluster = new SimCluster({ seed: 9, replay: 'npm run test:sim -- --seed 9' });
    const never = () => false;
    await expect(cluster.until(never, { withinMs: 1 })).rejects.toThrow(
      'replay: npm run test:sim -- --seed 9',
    );
  });
});

describe('BEAMISH_SIM_SEED', () => {
  afterEach(() => {
    delete process.env.BEAMISH_SIM_SEED;
  });

  it('replaces the seed of every cluster', () => {
    process.env.BEAMISH_SIM_SEED = '1234';
    expect(new SimCluster({ seed: 1 }).seed).toBe(1234);
    process.env.BEAMISH_SIM_SEED = 'x';
    expect(() => new SimCluster()).toThrow('BEAMISH_SIM_SEED: expected a whole number');
  });
});

describe('a report', () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), 'beamish-report-'));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  it('is a Mermaid sequence diagram if the name of the file ends in .mmd or .md', async () => {
    await using cluster = await three();
    cluster.crash(B, { silently: false });
    await cluster.advance(100);
    cluster.report(join(folder, 'timeline.mmd'));
    const diagram = readFileSync(join(folder, 'timeline.mmd'), 'utf8');
    expect(diagram).toBe(`${mermaid(cluster)}\n`);
    const lines = diagram.trimEnd().split('\n');
    expect(lines[0]).toBe('sequenceDiagram');
    expect(lines[1]).toBe('  participant n0 as a@a.sim');
    expect(diagram).toMatch(/n1--xn0: [\d.]+ s nodedown b@b\.sim: /);
    // Every line is valid Mermaid, and its text contains none of Mermaid's special characters.
    for (const line of lines.slice(1))
      expect(line).toMatch(
        /^ {2}(participant n\d as [^;#]+|Note over n\d(,n\d)?: [^;#<>{}]+|n\d(->>|--x)n\d: [^;#<>{}]+)$/,
      );
    cluster.report(join(folder, 'timeline.md'));
    expect(readFileSync(join(folder, 'timeline.md'), 'utf8')).toMatch(/^```mermaid\nsequenceDiagram\n/);
  });

  it('makes its folder, and refuses anything but the name of a file', () => {
    const cluster = new SimCluster();
    const file = join(folder, 'failed', 'tests', 'timeline.mmd');
    cluster.report(file);
    expect(readFileSync(file, 'utf8')).toBe('sequenceDiagram\n');
    for (const wrong of ['', undefined])
      expect(() => cluster.report(wrong as string)).toThrow('file: expected the name of a file, got');
  });
});
