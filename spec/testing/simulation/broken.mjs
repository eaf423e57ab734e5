/** Imports a package that does not exist. */
import missing from 'a-missing-package';

console.log(missing);
