import { expect, it } from 'vitest';
import { elixirText } from '../../../src/tools/admin/dashboard/elixir-text.ts';

it.each([
  ['{sell,<<"tea">>,3.5}', '{:sell, "tea", 3.5}'],
  [`#{name => 'Elixir.Shop.Till',sold => 0,open => true}`, '%{name: Shop.Till, sold: 0, open: true}'],
  ['#{<<"milk">> => 1,tea => -2}', '%{"milk" => 1, :tea => -2}'],
  [`#{'__struct__' => 'Elixir.Date',day => 23}`, '%Date{day: 23}'],
  ['[{timeout,5000},{name,nil}]', '[timeout: 5000, name: nil]'],
  ['[{1,2},[],{}]', '[{1, 2}, [], {}]'],
  ['"charlist"', '~c"charlist"'],
  [`<<"K\\"äse"/utf8>>`, '"K\\"äse"'],
  ['<<1,2,3>>', '<<1,2,3>>'],
  ["{'two words',<0.12.0>,#Ref<0.1.2.3>}", '{:"two words", #PID<0.12.0>, #Ref<0.1.2.3>}'],
  // Long values are cut.
  ['#{a => 1,...}', '%{a: 1, ...}'],
  ['{a,[1,2|...],<<"long"...>>}', '{:a, [1, 2, ...], "long"...}'],
  ['{sell,#{item => <<"te', '{:sell, %{item: "te'],
])('%s is %s in Elixir', (erlang, elixir) => {
  expect(elixirText(erlang)).toBe(elixir);
});
