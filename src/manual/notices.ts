/** The text of `quartet help notices`. @module */

/**
 * The licence notices of bundled software. This text is for a run from the sources; `scripts/compile/binary.ts`
 * replaces it with the notices of the software in the binary.
 */
export const BUNDLED_NOTICES: string =
  "quartet runs from its sources, which bundle nothing. See their file LICENSE.";
