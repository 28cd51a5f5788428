/** Recognizes our errors in an application that has loaded two copies of the package. @module */

/**
 * Implements `value instanceof asked`, where `asked` is our error class `ours` or a subclass of it.
 *
 * An error from another copy of the package fails the ordinary prototype check. So if `asked` is `ours` itself,
 * any error with the given `name` and a property called `field` counts as an instance too.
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
