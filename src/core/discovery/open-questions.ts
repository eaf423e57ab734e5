/**
 * A list of hosts is only a part of a first lookup: DNS must resolve their names, and their port mappers must
 * list the nodes. This class asks both, and knows which hosts have never had an answer.
 */
import { messageOf } from '../errors.ts';
import { mayPass } from './failures.ts';
import type { StrategyContext } from './strategy.ts';

export class OpenQuestions {
  readonly #context: StrategyContext;
  /** For each host that was asked about: what is missing, or undefined after the answer. */
  readonly #dns = new Map<string, string | undefined>();
  readonly #mappers = new Map<string, string | undefined>();

  constructor(context: StrategyContext) {
    this.#context = context;
  }

  async lookup(host: string): Promise<readonly string[]> {
    if (!this.#dns.has(host)) this.#dns.set(host, `DNS has not answered for ${host}`);
    try {
      const addresses = await this.#context.env.resolver.lookup(host);
      this.#dns.set(host, undefined);
      return addresses;
    } catch (error) {
      // An error of DNS has a code.
      const isOpen = this.#dns.get(host) !== undefined && 'code' in Object(error) && mayPass(error);
      this.#dns.set(host, isOpen ? `DNS has failed for ${host}: ${messageOf(error)}` : undefined);
      throw error;
    }
  }

  /** Only a port mapper that has accepted the connection counts, because the host may be gone for good. */
  names(host: string): ReturnType<StrategyContext['names']> {
    const { names, namesAt = names } = this.#context;
    if (this.#mappers.has(host)) return names(host);
    const accepted = (): void => void this.#mappers.set(host, `the port mapper of ${host} has not answered`);
    return namesAt(host, accepted).finally(
      () => this.#mappers.has(host) && this.#mappers.set(host, undefined),
    );
  }

  problemOf(host: string): string | undefined {
    return this.#dns.get(host) ?? this.#mappers.get(host);
  }
}
