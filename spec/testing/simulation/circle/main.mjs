import { hen } from './hen.mjs';

console.log(hen());
