/** Tests of `/playground` on a replica that runs from the sources. @module */
import { gzipSync } from "node:zlib";
import { assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { builtPlayground } from "../../src/http/routes/playground.ts";

Deno.test("The playground is served in its sandbox once it is built, and anew after each build", async () => {
  const directory = await Deno.makeTempDir();
  const file = join(directory, "packed");
  const expectInstruction = async (): Promise<void> =>
    assertStringIncludes((await builtPlayground(file)).body, "<pre>deno task playground</pre>");
  try {
    await expectInstruction();
    await Deno.writeTextFile(file, "H4sI");
    await expectInstruction();
    for (const build of [1, 2]) {
      const page = { title: "playground", body: `build ${build}` };
      await Deno.writeTextFile(file, gzipSync(JSON.stringify(page)).toString("base64"));
      await Deno.utime(file, 10 * build, 10 * build);
      const { bytes, headers } = await builtPlayground(file);
      assertStringIncludes(new TextDecoder().decode(bytes), page.body);
      assertStringIncludes(headers!["Content-Security-Policy"]!, "sandbox allow-scripts allow-forms;");
    }
    await Deno.remove(file);
    await expectInstruction();
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
