/** Installs `quartet.py` with pip, outside the checkout and without a download. @module */
import { assertEquals, assertStringIncludes } from "@std/assert";
import { dirname, join, toFileUrl } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { QUARTET_VERSION } from "../../../src/base/quartet_version.ts";
import { attempt } from "../../../src/base/attempt.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { clusterTest, runCommand } from "../../harness/processes.ts";
import { commitCopy } from "../../harness/git_copy.ts";
import { keyspacesWith, pythonExamples, runExample, urlsOf } from "../../harness/python.ts";
import { PATIENT } from "../../harness/cluster_file.ts";

/** Debian keeps the wheels of the build tools here. pip takes them from there instead of PyPI. */
const WHEELS = "/usr/share/python-wheels";

/** Debian has patched these wheels, so that they work only with its own Python. */
const PYTHON = "/usr/bin/python3";

const OFFLINE = { PIP_NO_INDEX: "1", PIP_FIND_LINKS: WHEELS, PIP_NO_CACHE_DIR: "1", PYTHONPATH: "" };

function whyNoWheels(): string | undefined {
  const names = attempt(() => [...Deno.readDirSync(WHEELS)].map(({ name }) => name.split("-")[0])) ?? [];
  if (names.includes("setuptools") && names.includes("wheel")) return undefined;
  return "it needs Debian's python3-venv and python3-wheel-whl";
}

/** Runs a command that must succeed, and returns its stdout. */
async function run(command: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(command, args, "", OFFLINE);
  assertEquals(code, 0, `${command} ${args.join(" ")}: ${stdout}${stderr}`);
  return stdout;
}

const PACKAGE = ["src/python", ".gitignore"];

const SOURCES: Record<string, (clone: string) => string> = {
  "a clone": (clone) => join(clone, "src/python"),
  "a git URL": (clone) => `git+${toFileUrl(clone)}#subdirectory=src/python`,
};

const whyNot = await whyNoProgram(PYTHON, "git", "mypy") ?? whyNoWheels();

for (const [source, requirementOf] of Object.entries(SOURCES)) {
  clusterTest(
    requiredInCi(
      whyNot,
      `pip installs the Python client from ${source}, with its version, licence and types`,
    ),
    { inProcess: true, replicas: 1, http: true, keyspaces: keyspacesWith(1), settings: PATIENT },
    async (cluster) => {
      const clone = join(cluster.directory, "clone");
      const venv = join(cluster.directory, "venv");
      const python = join(venv, "bin/python3");
      await commitCopy(clone, PACKAGE);
      await run(PYTHON, "-m", "venv", venv);
      await run(python, "-m", "pip", "install", requirementOf(clone));
      assertEquals(await run("git", "-C", clone, "status", "--porcelain"), "");
      await Deno.remove(clone, { recursive: true });

      const version = "import importlib.metadata; print(importlib.metadata.version('quartet-kv'))";
      assertEquals(await run(python, "-c", version), `${QUARTET_VERSION}\n`);
      const licence = "import importlib.metadata as m; " +
        "print(*(f.read_text() for f in m.files('quartet-kv') if f.name == 'LICENSE'), end='')";
      assertEquals(await run(python, "-c", licence), await Deno.readTextFile(join(ROOT, "LICENSE")));
      const hello = pythonExamples().find((code) => code.startsWith("# hello.py"))!;
      await runExample(hello, urlsOf(cluster), { PATH: dirname(python), PYTHONPATH: cluster.directory });

      const backend = "import importlib.util as u; print(u.find_spec('quartet_cache').origin)";
      assertStringIncludes(await run(python, "-c", backend), "site-packages/quartet_cache.py");

      await run(python, "-c", "from quartet_queue import Queue");

      const typed = "import quartet_cache; reveal_type(quartet_cache.QuartetCache('', {}).kv.increment('n'))";
      const report = await run(
        "mypy",
        "--python-executable",
        python,
        "--cache-dir",
        "/dev/null",
        "-c",
        typed,
      );
      assertStringIncludes(report, 'int"');
    },
  );
}

Deno.test(requiredInCi(whyNot, "pip installs the Python client in editable mode"), async () => {
  const directory = await Deno.makeTempDir({ prefix: "quartet-test-" });
  try {
    const python = join(directory, "venv/bin/python3");
    await commitCopy(join(directory, "clone"), PACKAGE);
    await run(PYTHON, "-m", "venv", join(directory, "venv"));
    await run(python, "-m", "pip", "install", "-e", join(directory, "clone/src/python"));
    assertEquals(
      await run(python, "-c", "import quartet; print(quartet.__version__)"),
      `${QUARTET_VERSION}\n`,
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
