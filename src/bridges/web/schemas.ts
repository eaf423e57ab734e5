/** Parses the arguments of a browser's call with the schemas of its method. See standardschema.dev. */
import { Refusal } from './failures.ts';

/** A schema of any library that implements Standard Schema, such as Zod, Valibot or ArkType. */
export interface ArgumentSchema<Output = unknown> {
  /** What the standard requires of a schema. */
  readonly '~standard': {
    readonly validate: (value: unknown) => Valid<Output> | Invalid | PromiseLike<Valid<Output> | Invalid>;
  };
}

interface Valid<Output> {
  readonly value: Output;
  readonly issues?: undefined;
}

interface Invalid {
  readonly issues: readonly Issue[];
}

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** A path and a message may quote the argument, which can be long. */
const MAX_CHARACTERS = 300;

/** The schemas of ArkType are functions. */
export const isSchema = (value: unknown): value is ArgumentSchema =>
  typeof (value as Partial<ArgumentSchema> | undefined)?.['~standard']?.validate === 'function';

/**
 * Returns the parsed values: at once, unless a schema is async. A missing argument is parsed as `undefined`.
 * @throws Refusal, or what a schema throws
 */
export function parse(
  schemas: readonly ArgumentSchema[],
  args: readonly unknown[],
): unknown[] | Promise<unknown[]> {
  if (args.length > schemas.length)
    throw new Refusal('invalid', `argument ${schemas.length + 1} is one too many. Leave it out`);
  const values: unknown[] = [];
  const add = (result: Valid<unknown> | Invalid): void => {
    if (result.issues) throw refusalOf(values.length, result.issues[0]);
    values.push(result.value);
  };
  const rest = (): unknown[] | Promise<unknown[]> => {
    while (values.length < schemas.length) {
      const result = schemas[values.length]!['~standard'].validate(args[values.length]);
      if ('then' in result) return Promise.resolve(result).then(add).then(rest);
      add(result);
    }
    while (values.length > args.length && values.at(-1) === undefined) values.pop();
    return values;
  };
  return rest();
}

/** The other fields of an issue stay here: some libraries put the schema and its inner values there. */
function refusalOf(at: number, issue: Issue | undefined): Refusal {
  const keys = Array.from(issue?.path ?? [], (part) => (typeof part === 'object' ? part?.key : part));
  // The key of a Map can be any value.
  const path = keys.map((key) => (typeof key === 'object' ? '?' : String(key))).join('.');
  const why = `${path && ` at ${path}`}${issue ? `: ${issue.message}` : ''}`;
  return new Refusal('invalid', `argument ${at + 1} is invalid${why.slice(0, MAX_CHARACTERS)}`);
}
