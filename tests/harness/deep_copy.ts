/** Copies messages on their way between two replicas of a test. @module */

/** Like `structuredClone`, which takes several times as long for small objects. */
export function deepCopy<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(deepCopy) as Value;
  const isPlain = Object.getPrototypeOf(value) === Object.prototype && !Object.hasOwn(value, "__proto__");
  if (!isPlain) return structuredClone(value);
  // Spreading is slow for objects of so many shapes.
  const copy = {} as Value;
  for (const key in value) copy[key] = deepCopy(value[key]);
  return copy;
}
