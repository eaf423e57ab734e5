import { type Call, isCall, type Node } from './syntax.ts';

export interface Variable {
  readonly name: string;
  readonly defs: readonly { readonly type: string; readonly name: Node; readonly node: Node }[];
  readonly references: readonly { readonly identifier: Node; isRead(): boolean }[];
}

interface Scope {
  readonly set: ReadonlyMap<string, Variable>;
  readonly upper: Scope | null;
}

/** What the rules need of the `sourceCode` of ESLint and oxlint. */
export interface SourceCode {
  readonly ast: Node;
  readonly text: string;
  readonly visitorKeys: Readonly<Record<string, readonly string[]>>;
  getScope(node: Node): Scope;
  getText(node: Node): string;
}

/** The nodes and variables of one file. */
export class Source {
  /** Each node comes after its children. */
  readonly nodes: Node[] = [];
  readonly calls: readonly Call[];
  readonly #code: SourceCode;

  constructor(code: SourceCode) {
    this.#code = code;
    this.#collect(code.ast);
    this.calls = this.nodes.filter(isCall);
  }

  all<Type extends Node['type']>(...types: Type[]): Extract<Node, { type: Type }>[] {
    return this.nodes.filter((node): node is Extract<Node, { type: Type }> =>
      types.includes(node.type as Type),
    );
  }

  text(node: Node): string {
    return this.#code.getText(node);
  }

  /** Returns the variable that an identifier names. A global has none. */
  variable(node: Node): Variable | undefined {
    if (node.type !== 'Identifier') return undefined;
    for (let scope: Scope | null = this.#code.getScope(node); scope; scope = scope.upper) {
      const variable = scope.set.get(node.name);
      if (variable?.defs.length) return variable;
    }
    return undefined;
  }

  declaration(identifier: Node): Node | undefined {
    return this.variable(identifier)?.defs[0]?.name;
  }

  initialValue(identifier: Node): Node | undefined {
    const definition = this.variable(identifier)?.defs[0]?.node;
    return (definition?.type === 'VariableDeclarator' && definition.init) || undefined;
  }

  /** Returns the places that read the variable of an identifier. */
  reads(identifier: Node): Node[] {
    const references = this.variable(identifier)?.references ?? [];
    return references.filter((reference) => reference.isRead()).map((reference) => reference.identifier);
  }

  #collect(node: Node): void {
    for (const key of this.#code.visitorKeys[node.type] ?? [])
      for (const child of [Reflect.get(node, key)].flat()) if (child) this.#collect(child);
    this.nodes.push(node);
  }
}
