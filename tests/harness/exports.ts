/** `quartet-kv/testing`, for programs that import it from a checkout by this path. @module */
export * from "../../src/testing/exports.ts";
