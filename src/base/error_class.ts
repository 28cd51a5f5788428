/** Recognizes our errors in an application that has loaded two copies of the package. @module */

/**
 * The result of `value instanceof asked`, where `asked` is the class `ours` or a subclass. The errors of any copy of
 * `ours` have this name and this field.
 */
export function isErrorOf(
  asked: object,
  ours: object,
  value: unknown,
  { name, field }: { readonly name: string; readonly field: string },
): boolean {
  if (Function.prototype[Symbol.hasInstance].call(asked, value)) return true;
  const error = Object(value);
  return asked === ours && error.name === name && field in error && "stack" in error;
}
