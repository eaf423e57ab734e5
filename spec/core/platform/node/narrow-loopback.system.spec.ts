import { execFileSync } from 'node:child_process';
import { describe, expect, it } from 'vitest';
import { needsNamespaces } from '../../../support/namespaces.ts';
import { needs } from '../../../support/needs.ts';
import { run } from '../../../support/packed.ts';
import { ROOT } from '../../../support/suites.ts';

const NARROW = `${ROOT}spec/support/narrow-loopback.sh`;
const SPECS = [
  'epmd/server',
  'platform/node/udp',
  'platform/node/dial',
  'discovery/gossip',
  'cluster/accept',
];

const options = {
  ...needsNamespaces(() => execFileSync(NARROW, ['true'], { stdio: 'pipe' })),
  ...needs('iproute2', 'nftables'),
};

describe('with only 127.0.0.1 and without multicast', options, () => {
  it('the quick specs that use more pass, and say what they skip', { tags: 'slow' }, async () => {
    const files = SPECS.map((name) => `spec/core/${name}.spec.ts`);
    const cleanly = ['env', '-i', `PATH=${process.env.PATH}`];
    const { stdout } = await run(
      NARROW,
      [...cleanly, 'npm', 'test', '--no-update-notifier', '--', ...files],
      ROOT,
    );
    expect(stdout).toContain('Skipped, because this machine drops multicast');
    expect(stdout).toContain('Skipped, because the loopback interface of this machine lacks 127.0.0.2');
  });
});
