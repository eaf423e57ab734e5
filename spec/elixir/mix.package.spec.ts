import { describe } from 'vitest';
import { installFromCondaForge, needsConda } from '../support/conda.ts';
import { mixCases } from './mix-cases.ts';

describe('with the newest Elixir and Erlang', needsConda, () => {
  installFromCondaForge('elixir', 'erlang');
  describe('the Elixir package', () => mixCases(1));
});
