import { platformEnv } from '../../../../src/core/platform/node/index.ts';
import { randomSuite } from '../../../support/platform/random-suite.ts';

randomSuite("the system's randomness", () => platformEnv().random);
