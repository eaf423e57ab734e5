import type { Reporter, TestModule, Vitest } from 'vitest/node';

/** At the end of a run, lists the skipped tests by their reasons. */
export default class ListSkipped implements Reporter {
  #isFiltered = false;

  onInit(vitest: Vitest): void {
    this.#isFiltered = vitest.config.testNamePattern !== undefined;
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    if (this.#isFiltered) return;
    const reasons = new Map<string, Map<string, number>>();
    for (const module of modules)
      for (const test of module.children.allTests('skipped')) {
        const { skippedBecause } = test.meta();
        const reason = skippedBecause === undefined ? 'for other reasons' : `because ${skippedBecause}`;
        const suites = reasons.get(reason) ?? new Map<string, number>();
        const suite = `${module.relativeModuleId}: ${test.fullName.split(' > ')[0]}`;
        reasons.set(reason, suites.set(suite, (suites.get(suite) ?? 0) + 1));
      }
    for (const [reason, suites] of reasons) {
      console.log(`\nSkipped, ${reason}:`);
      for (const [suite, count] of suites) console.log(`  ${suite} (${count})`);
    }
  }
}
