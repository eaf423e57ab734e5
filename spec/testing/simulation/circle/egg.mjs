import { name } from './hen.mjs';

export const egg = () => `${name} and egg`;
