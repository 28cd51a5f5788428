/** `quartet.py` repeats the release's version, because users copy it as a single file. @module */
import { assertEquals } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { QUARTET_VERSION } from "../../src/base/quartet_version.ts";

Deno.test("quartet.py has the version of the release", () => {
  const source = Deno.readTextFileSync(join(ROOT, "src/python/quartet.py"));
  assertEquals(/^__version__ = "(.*)"/m.exec(source)?.[1], QUARTET_VERSION);
});
