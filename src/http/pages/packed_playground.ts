/** The place of the playground in a bundle. It is a module of its own, so a binary loads it only on demand. @module */

/** Empty in the sources. `scripts/compile/binary.ts` fills in the `Page` as JSON, with gzip and base64. */
export const PACKED_PLAYGROUND: string = "";
