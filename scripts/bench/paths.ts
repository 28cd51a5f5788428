/** The files that `--save` writes. @module */
import { join } from "@std/path";
import { ROOT } from "../repository.ts";

export const RESULTS_DIRECTORY = join(ROOT, "scripts", "bench", "results");

/** The pages that show saved results. */
export const PAGES = ["README.md", "scripts/bench/README.md"].map((path) => join(ROOT, path));
