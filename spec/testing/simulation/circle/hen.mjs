import { egg } from './egg.mjs';

export const name = 'hen';
export const hen = () => egg();
