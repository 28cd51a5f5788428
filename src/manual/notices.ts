/** The text of `quartet help notices`. @module */

/** `scripts/compile/binary.ts` replaces this text with the notices of what it has bundled. */
export const BUNDLED_NOTICES: string =
  "quartet runs from its sources, which bundle nothing. See their file LICENSE.";
