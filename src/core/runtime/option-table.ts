/**
 * A table has one row for each option: its default, and the check that returns the value with which the node
 * works. The core and its layer each have a table, and `startNode()` joins them.
 */

import {
  checkInteger,
  checkOneOf,
  checkOptions,
  checkText,
  hasPassword,
  show,
  wrongOption,
} from '../checks.ts';
import type { Env } from '../platform/index.ts';
import type { CoreOptions } from './options.ts';

/** What a check can look at, besides the value of its own option. */
export interface Start<Options = CoreOptions> {
  readonly options: Options;
  readonly env: Env;
  /** The host for a node without a name, from `defaultHost`. */
  readonly ownHost: string;
  /** Whether the layer has work for this node that needs no other node. */
  readonly hasOwnWork?: boolean;
}

interface Row<T> {
  /** Missing if the default is empty or depends on the machine. Then `check` gets undefined. */
  readonly default?: T;
  /** @param option - the path of the option, for error messages: `epmd.port` */
  check(option: string, value: T, start: Start): unknown;
}

/** Has a row for each option. The compiler reports a missing one. */
export type Table<Options> = { readonly [Name in keyof Options]-?: Row<Options[Name] | undefined> };

type Rows = Readonly<Record<string, Row<unknown>>>;

export type Checked<T extends Rows> = { readonly [Name in keyof T]: ReturnType<T[Name]['check']> };

type Defaults<T extends Rows> = {
  readonly [Name in keyof T as 'default' extends keyof T[Name] ? Name : never]: T[Name]['default'];
};

/** Checks the options in the order of the table. */
export function checkAll<T extends Rows>(path: string, given: object, table: T, start: Start): Checked<T> {
  const values: Readonly<Record<string, unknown>> = { ...checkOptions(path, given, Object.keys(table)) };
  const checked = Object.entries(table).map(([name, row]) => {
    const option = path === '' ? name : `${path}.${name}`;
    return [name, row.check(option, values[name] ?? row.default, start)];
  });
  return Object.fromEntries(checked);
}

export function defaultsOf<T extends Rows>(table: T): Defaults<T> {
  const rows = Object.entries(table).filter(([, row]) => 'default' in row);
  return Object.fromEntries(rows.map(([name, row]) => [name, row.default])) as Defaults<T>;
}

export function integer(min: number, max: number) {
  return (option: string, value: number): number => checkInteger(option, value, min, max);
}

export function oneOf<const T extends string>(...allowed: T[]) {
  return (option: string, value: T): T => checkOneOf(option, value, allowed);
}

export function optional<T, R>(check: (option: string, value: T, start: Start) => R) {
  return (option: string, value: T | undefined, start: Start): R | undefined =>
    value === undefined ? undefined : check(option, value, start);
}

export function checkAddress(option: string, value: string): string {
  if (hasPassword(value)) throw wrongOption(option, 'an address', show(value));
  return checkText(option, value, 'an address');
}
