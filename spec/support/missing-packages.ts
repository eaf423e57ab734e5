/** Prints the packages of Debian and Ubuntu that the tests need and this machine lacks. */
import { missingPackages } from './needs.ts';

console.log(missingPackages().join(' '));
