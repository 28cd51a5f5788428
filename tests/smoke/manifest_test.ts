/** `npm install` in a clone rewrites `package.json`, and that version must not be committed. @module */
import { assert } from "@std/assert";
import manifest from "../../package.json" with { type: "json" };

Deno.test("package.json builds the package when npm installs it from git", () => {
  assert("prepare" in manifest.scripts, "npm install has changed package.json; run git restore package.json");
});
