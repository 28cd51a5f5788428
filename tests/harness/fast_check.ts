/**
 * Configures fast-check for all tests. `QUARTET_SEED` determines all values that fast-check draws, so that a
 * run can be repeated. `deno task test` sets this variable.
 * @module
 */
import { configureGlobal } from "fast-check/itself";

const seed = Deno.env.get("QUARTET_SEED");
if (seed !== undefined) configureGlobal({ seed: Number(seed) });

export * from "fast-check/itself";
