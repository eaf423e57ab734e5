import { describe } from 'vitest';
import { needs } from '../support/needs.ts';
import { mixCases } from './mix-cases.ts';

describe('the Elixir package', needs('Elixir'), mixCases);
