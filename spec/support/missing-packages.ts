/** Prints the packages of Debian and Ubuntu that the tests need and this machine lacks. It takes the argument of `.ci/run`. */
import { missingPackages } from './needs.ts';

console.log(missingPackages(process.argv.includes('--all')).join(' '));
