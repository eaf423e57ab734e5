import { describe, expect, it } from 'vitest';
import { installFromCondaForge, needsConda } from '../support/conda.ts';
import { run } from '../support/packed.ts';
import { ROOT } from '../support/suites.ts';

describe('the scripts of CI', needsConda, () => {
  installFromCondaForge('actionlint', 'shellcheck');

  it('actionlint finds nothing in the workflows', async () => {
    expect((await run('actionlint', [], ROOT)).stdout).toBe('');
  });

  it('shellcheck finds nothing in the scripts', async () => {
    expect(
      (
        await run(
          'shellcheck',
          ['.ci/run', 'spec/support/chromium.sh', 'spec/support/narrow-loopback.sh'],
          ROOT,
        )
      ).stdout,
    ).toBe('');
  });
});
