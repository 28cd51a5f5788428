/** Holds the playground in a bundle. This is a separate module, so that a binary loads it only on demand. @module */

/** Empty in the sources. `scripts/compile/binary.ts` fills in the `Page` as JSON, with gzip and base64. */
export const PACKED_PLAYGROUND: string = "";
