import { describe } from 'vitest';
import { needs } from '../support/needs.ts';
import { SEED } from '../support/seeds.ts';
import { mixCases } from './mix-cases.ts';

describe('the Elixir package', needs('Elixir'), () => mixCases(SEED));
