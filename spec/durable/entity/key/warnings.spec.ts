import { describe, expect, it } from 'vitest';
import { here, placeOf } from '../../../../src/durable/entity/key/warnings.ts';

describe('the place that a warning names', () => {
  it('is the first frame outside of the whole source of the package', () => {
    const site = here();
    const [message, own] = site.stack.split('\n');
    const src = /([^\s(]+)durable\/entity\/key\/warnings\.ts/.exec(own)[1];
    site.stack = [
      message,
      own,
      `    at save (${src}durable/entity/key/self.ts:1:2)`,
      `    at send (${src}core/process/self.ts:3:4)`,
      `    at call (${src}node.ts:5:6)`,
      '    at run (node:async_hooks:7:8)',
      '    at async add (/shop/src/core/cart.ts:9:10)',
      '    at /shop/main.ts:11:12',
    ].join('\n');
    expect(placeOf(site)).toEqual({ text: '/shop/src/core/cart.ts:9:10', id: '/shop/src/core/cart.ts:9' });
  });
});
