// Node.js 20 has these methods of ECMAScript 2024. The compiler does not know them, because its option `lib`
// is ES2023.
interface String {
  isWellFormed(): boolean;
  toWellFormed(): string;
}
