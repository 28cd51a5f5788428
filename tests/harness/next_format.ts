/** For the tests that raise the data format of a cluster. @module */
import { BASE_FORMAT, FORMAT } from "../../src/protocol/format.ts";

/** Why no cluster can get a new format; undefined if it can. `soak/next_format_test.ts` then runs such tests in a copy. */
export const WHY_NO_NEW_FORMAT: string | undefined = FORMAT === BASE_FORMAT
  ? "this release has the data format of the previous one"
  : undefined;
