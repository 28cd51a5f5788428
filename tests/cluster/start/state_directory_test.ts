/** A local cluster in a project that is not below the temporary directory, as a developer has it. @module */
import { existsSync } from "node:fs";
import { assert, assertEquals, assertMatch, assertNotEquals, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { ROOT } from "../../../scripts/repository.ts";
import { shellWord } from "../../../src/base/shell_word.ts";
import { quartetProgram } from "../../../src/testing/quartet_command.ts";
import { unless, whyNoMount, whyNoProgram } from "../../harness/abilities.ts";
import { asRoot } from "../../harness/accounts.ts";
import { Installation, whyNoRelease } from "../../harness/last_release.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import { binaryUnderTest } from "../../harness/processes.ts";
import { SmallDisk } from "../../harness/small_disk.ts";

const WHY_NOT = await whyNoNamespaces() ?? await whyNoProgram("curl", "python3", "unshare");
const QUARTET = quartetProgram(binaryUnderTest()).map(shellWord).join(" ");
const LOCAL = `${QUARTET} replica --local`;
const CLIENT = `${QUARTET} client --timeout 20s`;
/** In a user namespace without a map, all accounts have the same id, as if the system could not tell them apart. */
const UNCHECKED = "unshare -U";
const CURL = "curl -s -m 20 --noproxy '*' -o /dev/null -w '%{http_code}'";
/** The last release that kept the data in the project. */
const RELEASE = { commit: "d5d446dd", version: "0.15.0" };
/** The release that introduced the pointer, and kept data that stays in the project where Vite serves it. */
const POINTER_RELEASE = { commit: "89386fc0", version: "0.16.0" };
const GIT = "git -c user.name=a -c user.email=a@b";

/** A shell line that runs statements on the library's client `kv`. */
function library(options: string, statements: string): string {
  const program = `import { connect } from "${ROOT}/src/client/library/exports.ts"; ` +
    `const kv = await connect({ ${options} }); ${statements}; kv.close();`;
  return `${Deno.execPath()} eval --config ${ROOT}/deno.json '${program}'`;
}

/** A shell line that runs a statement on the Python client `kv` of the first default port. */
function python(statement: string): string {
  const program = `from quartet import Client; kv = Client("http://localhost:8411", "main"); ${statement}`;
  return `PYTHONPATH=${ROOT}/src/python python3 -Bc '${program}'`;
}

class Developer {
  state: string;
  temporary: string;

  constructor(readonly machine: LoneMachine) {
    this.state = machine.folder("state");
    this.temporary = machine.folder("tmp");
  }

  /** Runs a shell line in a project, checks its exit code, and returns its output. */
  async run(project: string, line: string, expectedCode = 0): Promise<string> {
    const cwd = join(this.machine.directory, project);
    Deno.mkdirSync(cwd, { recursive: true });
    const variables = [`XDG_STATE_HOME=${this.state}`, `TMPDIR=${this.temporary}`];
    const { code, stdout, stderr } = await this.machine.run(cwd, "env", ...variables, "sh", "-c", line);
    assertEquals(code, expectedCode, `${line}\n${stdout}${stderr}`);
    return stdout + stderr;
  }

  /** Runs the command that follows `words` in a message. */
  follow(project: string, message: string, words: string): Promise<string> {
    return this.run(project, new RegExp(`${words}: (.*)`).exec(message)![1]!);
  }

  async assertValue(project: string, value: string): Promise<void> {
    assertEquals(await this.run(project, `${CLIENT} get card 2>/dev/null`), `${value}\n`);
  }

  /** The files of a project that contain one of these texts, or a token or secret of the state directory. */
  leaks(project: string, ...texts: string[]): Promise<string> {
    const hidden =
      `for f in $(find ${this.state} ${this.temporary} -path '*/secrets/*' -o -path '*/tokens/*'); ` +
      "do echo $(cat $f); done";
    const patterns = `{ ${hidden}; printf '%s\\n' '"token": ' ${texts.join(" ")}; }`;
    return this.run(project, `${patterns} | grep -RlFf - . ; find . -name secret`);
  }
}

function developerTest(name: string, test: (developer: Developer) => Promise<void>, whyNot?: string): void {
  Deno.test(unless(WHY_NOT ?? whyNot, name), async () => {
    await using machine = await LoneMachine.make();
    await test(new Developer(machine));
  });
}

developerTest(
  "A project has no value, token or secret, and keeps its data when it is renamed",
  async (me) => {
    await me.run("shop", `${LOCAL} 1 -d --private && ${CLIENT} put card 4111-marker`);
    assertEquals(await me.leaks("shop", "4111-marker"), "");
    assertEquals(Deno.statSync(join(me.state, "quartet")).mode! & 0o777, 0o700);
    assertMatch(
      await me.run("shop", `grep -rl 4111-marker "$(${LOCAL} directory)"`),
      /\/state\/.*\/r1\/log-/,
    );
    await me.assertValue("shop/src", "4111-marker");

    await me.run(".", "cp -a shop copy");
    const refusal = await me.run("copy", `${LOCAL} stop`, 5);
    assertStringIncludes(refusal, "is a copy of");
    await me.run("copy", `${QUARTET} replica --id r1`, 64);
    await me.follow("copy", refusal, "first run");
    await me.assertValue("shop", "4111-marker");

    await me.run("shop", `${LOCAL} stop && mv ../shop ../store`);
    await me.run("store", `${LOCAL} -d`);
    await me.assertValue("store", "4111-marker");
    await me.run("store", `${LOCAL} stop && ${QUARTET} replica verify --data quartet-local/data/r1`);
    await me.run("copy", `${LOCAL} -d && ! ${CLIENT} get card && ${LOCAL} stop && ${LOCAL} clean`);
    assert(!existsSync(join(me.machine.directory, "copy/quartet-local/data")));

    await me.run("store", `mv ${me.state}/quartet/clusters ${me.state}/away`);
    assertStringIncludes(await me.run("store", `${LOCAL} -d`, 5), "the data of this cluster is missing");
    await me.run("store", `mv ${me.state}/away ${me.state}/quartet/clusters`);
    assertStringIncludes(await me.run("copy", `${LOCAL} clean --orphans --yes`), "no data is left");
    await me.run(".", "rm -r store");
    assertMatch(await me.run("copy", `${LOCAL} clean --orphans`, 64), /belonged to .*\/store\/.*add --yes/s);
    assertStringIncludes(await me.run("copy", `${LOCAL} clean --orphans --yes`), "not mounted");
    assertEquals(
      await me.run(".", `find ${me.state}/quartet/clusters ${me.state}/quartet/tokens -mindepth 1`),
      "",
    );
  },
);

developerTest(
  "A start moves the data and the secret out of a project, also after a crash halfway",
  async (me) => {
    // A test's cluster keeps everything in place, as earlier releases did.
    const inPlace = `TMPDIR=${me.machine.directory} ${LOCAL}`;
    await me.run("shop", `${QUARTET} client init --replicas 2 && mkdir data && echo mine >data/prices.csv`);
    await me.run("shop", `${inPlace} -d --private && ${CLIENT} put card 4111-marker ALL`);
    assertEquals(await me.run(".", "ls state"), "");
    assertStringIncludes(await me.run("shop", `${LOCAL} -d`, 5), "already running");
    assertStringIncludes(await me.run("shop", `${LOCAL} stop && ${LOCAL} -d`), "moved the data");
    assertEquals(await me.leaks("shop", "4111-marker"), "");
    assertEquals(await me.run("shop", "ls data"), "prices.csv\nr1\nr2\n");

    const moved = (await me.run("shop", `${LOCAL} directory`)).trim();
    await me.run("shop", `${LOCAL} stop && rm data/r2 && mkdir data/r2 data/cluster.json`);
    assertStringIncludes(await me.run("shop", `${LOCAL} -d`, 5), "are data of the same replica");
    await me.run("shop", `rmdir data/r2 && mv ${moved}/r2 data && ${LOCAL} -d`);
    assertEquals(await me.leaks("shop", "4111-marker"), "");
    assertMatch(await me.run("shop", `${CLIENT} inspect card`), /1 key, all equal/);
    await me.run("shop", `${LOCAL} stop && ${LOCAL} clean r1 r2 && ${LOCAL} clean`);
    assertEquals(
      await me.run("shop", `ls -A data ${me.state}/quartet/clusters | grep -v :`),
      "\n.gitignore\nprices.csv\n",
    );
  },
);

developerTest("A cluster of 0.15.0 keeps its keys, and that release then starts no empty one", async (me) => {
  await using release = await Installation.make(RELEASE);
  const old = release.last.map(shellWord).join(" ");
  await me.run("shop", `${old} replica --local 1 -d --private && ${old} client put card kept --timeout 20s`);
  await me.run("shop", `${LOCAL} stop && ${LOCAL} -d`);
  await me.assertValue("shop", "kept");
  await me.run("shop", `${LOCAL} stop`);
  assertStringIncludes(await me.run("shop", `${old} replica --local -d`, 5), "data/r1 cannot be created");
}, await whyNoRelease(RELEASE));

developerTest("The data stays if the home is on another file system, and outlasts that home", async (me) => {
  await using disk = await SmallDisk.mount(5_000_000);
  me.state = disk.directory;
  assertMatch(await me.run("shop", `${LOCAL} 1 -d --private`), /The data stays in .* another file system/);
  await me.run("shop", `${CLIENT} put card kept`);
  assertEquals(await me.leaks("shop"), "");
  await me.run("shop", `${LOCAL} stop && rm -r ${me.state}/quartet`);

  me.state = "/dev/null/no home";
  assertMatch(await me.run("shop", `${LOCAL} -d`), /The data stays in .* cannot be written.*is private/s);
  me.state = disk.directory;
  await me.assertValue("shop", "kept");
  assertEquals(await me.leaks("shop"), "");
}, await whyNoMount());

developerTest("A second project gets other ports only if it asks, or is a test's", async (me) => {
  await me.run("shop", `${LOCAL} 1 -d`);
  const refusal = await me.run("blog", `${LOCAL} 1 -d`, 5);
  assertMatch(refusal, /your cluster in .*\/shop has the ports/);
  assertStringIncludes(await me.run("tmp/pytest", `${LOCAL} 1 -d && ${LOCAL} stop`), "127.0.0.1:7421");
  assertEquals(await me.run("blog", `ls ${me.state}/quartet/clusters | wc -l`), "1\n");
  assertStringIncludes(await me.run("blog", `${LOCAL} 1 -d --other-ports`), "127.0.0.1:7421");
  await me.run("blog", `${CLIENT} put card own && ${LOCAL} stop && ${LOCAL} -d && ${LOCAL} stop`);
  await me.follow("blog", refusal, "keeps its data");

  await me.run("wiki", `${QUARTET} client init --replicas 1`);
  await me.machine.start(join(me.machine.directory, "wiki"), ["replica", "--id", "r1"], "ready");
  assertStringIncludes(await me.run("shop", `${LOCAL} -d`, 5), "your replica on 127.0.0.1:7411");
});

developerTest("A project whose start was refused sends nothing, until the user undoes that", async (me) => {
  await me.run(
    "shop",
    `git init -q && ${QUARTET} client init --replicas 1 && git add -A && ${GIT} commit -qm a`,
  );
  await me.run("shop", `git worktree add -q tree && ${LOCAL} -d && ${CLIENT} put card first`);
  await me.run(".", "cp -a shop copy");
  const put = 'await kv.put("card", "second")';
  const lines = [
    `${CLIENT} put card second`,
    library('addresses: "localhost:7411"', put),
    library('addresses: "127.0.0.1:7411", lazy: true, timeout_ms: 2000', put),
    python('kv.put("card", "second")'),
  ];
  const assertRefused = async (directory: string, line: string): Promise<void> =>
    assertMatch(await me.run(directory, `! ${line}`), /the start of the local cluster in .* was refused/);

  const refusal = await me.run("blog", `${LOCAL} 1 -d`, 5);
  for (const line of lines) await assertRefused("blog/src", line);
  await me.run("shop/tree", `${LOCAL} -d`, 5);
  for (const line of lines) await assertRefused("shop/tree", line);
  await assertRefused("shop/tree/src", lines[0]!);
  await assertRefused(".", library('config: "shop/tree/cluster.toml"', put));
  assertEquals(await me.run("shop/tree", "git status --porcelain"), "");
  await me.run("copy", `${LOCAL} -d`, 5);
  await assertRefused("copy/src", lines[0]!);

  await me.run("wiki", `${QUARTET} client init --replicas 1 && mv cluster.toml dev.toml`);
  await me.run("wiki", `${LOCAL} --config dev.toml -d`, 5);
  for (const line of lines) await assertRefused("wiki", line);
  await me.run("shop", `cp cluster.toml dev.toml && ${LOCAL} --config dev.toml --data dev -d`, 5);

  // A refusal in a parent directory does not concern the first project.
  await me.run(".", `${LOCAL} 1 -d`, 5);
  assertEquals(await me.run("shop/src", python('print(kv.get("card"))')), "first\n");
  await me.assertValue("shop/src", "first");
  await me.run(".", "rm -r quartet-local");

  await me.run("blog", `${CLIENT} --config ../shop/cluster.toml get card`);
  await me.follow("blog", refusal, "To undo that");
  await me.assertValue("blog", "first");
}, await whyNoProgram("git"));

developerTest(
  "A project whose data is missing is refused too, until any of its clusters starts",
  async (me) => {
    await me.run("blog", `${QUARTET} client init --replicas 1 && cp cluster.toml dev.toml`);
    await me.run("blog", `${LOCAL} --config dev.toml -d && ${LOCAL} --config dev.toml stop`);
    await me.run("blog", `rm -r "$(${LOCAL} --config dev.toml directory)"`);
    await me.run("shop", `${LOCAL} 1 -d`);
    await me.run("blog", `! ${LOCAL} --config dev.toml -d && ! ${python('kv.put("1", "blog")')}`);
    await me.run("shop", `${LOCAL} stop`);
    await me.run("blog", `${LOCAL} --data own -d && ${python('kv.put("1", "blog")')}`)
      .finally(() => me.run("blog", `${LOCAL} --data own stop`));
  },
);

developerTest("A restore drill beside the running cluster gets other ports", async (me) => {
  await me.run("shop", `${LOCAL} 1 -d && ${CLIENT} put card old && ${CLIENT} backup lab.ndjson.gz`);
  await me.run("shop", `${CLIENT} put card new`);
  await me.run("drill", `${LOCAL} 1 --from ../shop/lab.ndjson.gz --detach`);
  await me.run("drill", `${CLIENT} restore ../shop/lab.ndjson.gz --config quartet-local/cluster.toml`);
  await me.assertValue("drill", "old");
  await me.assertValue("shop", "new");
});

developerTest(
  "A container on its host's network neither stops the host's programs nor advises harm",
  async (me) => {
    const outOfSight = `${me.state}.away`;
    await me.run("shop", `${LOCAL} 1 -d && ${CLIENT} put card host && mv ${me.state} ${outOfSight}`);
    await me.run("shop", `! ${LOCAL} -d && ${LOCAL} clean && ! ${LOCAL} -d`);
    assert(!(await me.run("shop", `! ${LOCAL} 3 -d`)).includes("rm -r"));
    await me.run(".", `rm -r ${me.state} && mv ${outOfSight} ${me.state}`);
    assertEquals(await me.run("shop", "find . -name refused"), "");
  },
);

developerTest("A container and its host each keep their data in a project that they share", async (me) => {
  await using disk = await SmallDisk.mount(5_000_000);
  const host = me.state;
  const outOfSight = `${host}.away`;
  await me.run("shop", `${LOCAL} 1 -d && ${CLIENT} put card host && ${LOCAL} stop`);
  const pointer = await me.run("shop", "cat quartet-local/data/.quartet/moved_to");

  // One container has the same path for its home as the host, and the other has its home on another file system.
  for (const home of [host, disk.directory]) {
    Deno.renameSync(host, outOfSight);
    me.state = home;
    await me.follow("shop", await me.run("shop", `${LOCAL} -d`, 5), "first run");
    await me.run("shop", `${LOCAL} clean && ${LOCAL} -d && ! ${CLIENT} get card`);
    await me.run("shop", `${CLIENT} put card guest && ${LOCAL} stop && rm -rf ${host}`);
    assertEquals(await me.run("shop", "cat quartet-local/data/.quartet/moved_to"), pointer);

    me.state = host;
    assertStringIncludes(await me.run("shop", `${LOCAL} -d`, 5), "the data of this cluster is missing");
    await me.run(".", `rm -rf ${host} && mv ${outOfSight} ${host}`);
    assertStringIncludes(await me.run(".", `${LOCAL} clean --orphans --yes`), "no data is left");
    await me.run("shop", `${LOCAL} -d`);
    await me.assertValue("shop", "host");
    await me.run("shop", `${LOCAL} stop`);
  }
  await me.run("shop", `${LOCAL} clean && mv ${host} ${outOfSight}`);
  me.state = disk.directory;
  await me.run("shop", `${LOCAL} -d`);
  await me.assertValue("shop", "guest");
  await me.run("shop", `${LOCAL} stop`);
}, await whyNoMount());

developerTest(
  "Data that stays in a project is below .git, where git and 0.16.0 do it no harm",
  async (me) => {
    await using release = await Installation.make(POINTER_RELEASE);
    const old = `${release.last.map(shellWord).join(" ")} replica --local`;
    const served = "grep -rl --exclude-dir=.git 4111-marker .";
    me.state = "/dev/null/no home";
    await me.run(
      "shop",
      `git init -q && ${QUARTET} client init --replicas 1 && git add -A && ${GIT} commit -qm a`,
    );
    await me.run("shop", `${old} -d && ${CLIENT} put card 4111-marker && ${old} stop && ${served}`);
    await me.run("shop", `${LOCAL} -d && ${LOCAL} stop && ! ${served}`);
    assertEquals(await me.run("shop/data", "git status --porcelain && git clean -nd .."), "");
    assertEquals(await me.run("shop/data", "git rev-parse --show-prefix"), "data/\n");
    await me.run("shop", `${GIT} stash -aq && git stash pop -q && ${old} -d`);
    await me.assertValue("shop", "4111-marker");

    await me.run("shop", `${LOCAL} stop && cp -a . ../copy && mv ../shop ../store`);
    await me.run("store", `! ${old} -d && git clean -qfdx && git status --porcelain && ${LOCAL} -d`);
    await me.assertValue("store", "4111-marker");
    await me.run("store", `${LOCAL} stop && ${LOCAL} clean && test ! -e data`);
    await me.run("copy", `${LOCAL} -d`);
    await me.assertValue("copy", "4111-marker");
  },
  await whyNoProgram("git") ?? await whyNoRelease(POINTER_RELEASE),
);

developerTest(
  "Data that cannot be renamed, as in the lower layer of an image, stays in place",
  async (me) => {
    const inPlace = `TMPDIR=${me.machine.directory} ${LOCAL}`;
    await me.run("lower/shop", `${inPlace} 2 -d && ${CLIENT} put card kept ALL && ${LOCAL} stop`);
    const mount =
      "mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work,redirect_dir=off none image";
    // Copy r1 to the upper layer, so that the move fails halfway.
    const copy = "cp -a r1 new && rm -r r1 && mv new r1";
    const useTwice =
      `for round in 1 2; do ${LOCAL} -d && ${CLIENT} get card ALL; ${LOCAL} stop || exit; done`;
    const output = await me.run(
      ".",
      `mkdir upper work image && ${mount} && export XDG_STATE_HOME=$PWD/image/state && cd image/shop && ` +
        `(cd quartet-local/data && ${copy}) && ${useTwice} && rmdir ../state/quartet/clusters`,
    );
    assertMatch(
      output,
      /(The data stays in quartet-local\/data, because .* cannot be moved.*\nkept\n.*){2}/s,
    );
  },
  await whyNoMount(),
);

developerTest(
  "A program without the shell's state directory is told so, and asked for no secret",
  async (me) => {
    await me.run("shop", `${LOCAL} 1 -d --private`);
    me.state = me.machine.folder("elsewhere");
    const lines = [
      `${CLIENT} --connect 127.0.0.1:7411 get card`,
      library('addresses: "127.0.0.1:7411"', 'await kv.get("card")'),
      python('kv.get("card")'),
    ];
    for (const line of lines) {
      const error = await me.run("other", `! ${line}`);
      assertMatch(error, /private.*XDG_STATE_HOME/);
      assert(!/QUARTET_SECRET|`secret`|Bearer/.test(error), error);
    }
  },
);

developerTest("The restart of a private cluster's replica prints a link that works", async (me) => {
  await me.run("shop", `${LOCAL} 2 -d --private`);
  for (const line of [`${LOCAL} restart r2`, `${LOCAL} kill r2 && ${LOCAL} start r2`]) {
    const [, secret] = /8412\/#secret=(\w+)/.exec(await me.run("shop", line)) ?? [];
    const request = `${CURL} -H 'Authorization: Bearer ${secret}' http://127.0.0.1:8412/v1/status`;
    assertEquals(await me.run("shop", request), "200");
  }
});

developerTest("A command says when its cluster file leads to another project's cluster", async (me) => {
  for (const [name, variable] of [["open", ""], ["secret", "QUARTET_SECRET=0123456789abcdef0123"]]) {
    await me.run(`${name}-clone`, `${QUARTET} client init --replicas 1`);
    await me.run(name!, `cp ../${name}-clone/cluster.toml . && ${variable} ${LOCAL} -d`);
    const put = `${variable} ${CLIENT} put card 1`;
    assertMatch(await me.run(name!, put), /^ok /);
    assertStringIncludes(await me.run(`${name}-clone`, put), `/${name}/cluster.toml`);
    await me.run(name!, `${variable} ${LOCAL} stop`);
  }
});

developerTest(
  "A copy neither takes nor removes the data of a renamed project, unless told to",
  async (me) => {
    await me.run("shop", `${LOCAL} 1 -d && ${CLIENT} put card kept && ${LOCAL} stop`);
    await me.run(".", "cp -a shop copy && cp -a shop restored && mv shop store");
    assertStringIncludes(await me.run("copy", `${LOCAL} clean`), "and no data");
    await me.run("restored", `${LOCAL} -d`, 5);
    await me.run("store", `${LOCAL} directory && rm -r ../store`);
    const refusal = await me.run("restored", `${LOCAL} -d`, 5);
    await me.run("restored", `rm ${/remove (\S+) to take the data over/.exec(refusal)![1]} && ${LOCAL} -d`);
    await me.assertValue("restored", "kept");
  },
);

developerTest("A start by root leaves a user's data and secret in place, and the home alone", async (me) => {
  const inPlace = `TMPDIR=${me.machine.directory} ${LOCAL}`;
  await me.run("shop", `${inPlace} 1 -d --private && ${LOCAL} stop && chown -R 1234 .`);
  await me.run("blog", "chown 1234 .");
  for (const project of ["shop", "blog"]) {
    assertMatch(await me.run(project, `${LOCAL} 1 -d && ${LOCAL} stop`), /The data stays .* another account/);
  }
  await me.run("shop", "test -f quartet-local/.quartet/cluster.toml/secret -a -d quartet-local/data/r1");
  await me.run("home", "chown 1234 .");
  // Keep Deno's cache, because this machine has no network from which to fetch the packages again.
  const cache = "DENO_DIR=${DENO_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/deno}";
  await me.run("wiki", `${cache} XDG_STATE_HOME= HOME=$PWD/../home ${LOCAL} 1 -d`);
  assertEquals(await me.run("home", "ls -A"), "");
});

developerTest(
  "Git gets no markers; if it has some, a clone starts and the original keeps its data",
  async (me) => {
    const commit = `${GIT} commit -qm a`;
    await me.run(
      "shop",
      `git init -q && ${QUARTET} client init --replicas 1 && mkdir data && touch data/mine`,
    );
    await me.run("shop", `${LOCAL} -d && ${CLIENT} put card kept && ${LOCAL} stop`);
    assertEquals(await me.run("shop", "git add -A && git ls-files data"), "data/mine\n");
    await me.run("shop", `git add -f data/r1 && ${commit} && git clean -qfdx && git clone -q . ../clone`);
    await me.run(
      "clone",
      `XDG_STATE_HOME=/dev/null/none ${LOCAL} -d && ! ${CLIENT} get card && ${LOCAL} stop`,
    );
    await me.run("shop", `${LOCAL} -d`);
    await me.assertValue("shop", "kept");
  },
  await whyNoProgram("git"),
);

developerTest(
  "Where accounts look alike, only the owner's programs get in, with no secret that lasts",
  async (me) => {
    const started = await me.run("shop", `${UNCHECKED} ${LOCAL} 2 -d`);
    const [, secret] = /8411\/#secret=(\w+)/.exec(started)!;
    assertStringIncludes(started, "until r1 stops or restarts");
    const [, flag] = /curl needs (.*)/.exec(started)!;
    const answer = (port: number, words: string): Promise<string> =>
      me.run("shop", `${CURL} ${words} http://127.0.0.1:${port}/v1/status`);
    assertEquals([await answer(8411, ""), await answer(8411, flag!)], ["401", "200"]);
    assertEquals(await me.leaks("shop", secret!), "");

    await me.run("other", `${CLIENT} --connect localhost:7412 put card by-port`);
    assertEquals(await me.run("other", python('print(kv.get("card"))')), "by-port\n");
    const get = library('addresses: "127.0.0.1:7411"', 'console.log(await kv.get("card"))');
    assertEquals(await me.run("other", get), "by-port\n");

    // What a client sends to the port of a crashed replica opens neither its peer nor its successor.
    const sent = `-H 'Authorization: Bearer ${secret}'`;
    await me.run("shop", `${LOCAL} kill r1`);
    assertEquals(await answer(8412, sent), "401");
    await me.run("shop", `${UNCHECKED} ${LOCAL} start r1`);
    assertEquals([await answer(8411, sent), await answer(8411, flag!)], ["401", "200"]);
    assertNotEquals(/#secret=(\w+)/.exec(await me.run("shop", `${LOCAL} status`))![1], secret);

    await me.run("shop", `${LOCAL} stop`);
    assertEquals(await asRoot('ls "$1"', join(me.state, "quartet/ports")), "");
    await me.run("shop", `${UNCHECKED} ${LOCAL} -d --insecure`);
    assertEquals(await answer(8411, ""), "200");
    assertMatch(await me.run("shop", `${UNCHECKED} ${CLIENT} get card`), /^by-port\n/);
  },
);

developerTest(
  "Where accounts look alike, a replica by hand needs a secret, and RealCluster makes one",
  async (me) => {
    await me.run("shop", `${QUARTET} client init --replicas 1`);
    for (const line of ["replica --id r1", "replica --id r1 --check"]) {
      assertMatch(
        await me.run("shop", `${UNCHECKED} ${QUARTET} ${line}`, 64),
        /cannot\s+tell\s+accounts\s+apart/,
      );
    }
    await me.run("shop", `QUARTET_INSECURE=1 ${UNCHECKED} ${QUARTET} replica --id r1 --check`);
    const test = `import { connect } from "${ROOT}/src/client/library/exports.ts"; ` +
      `import { RealCluster } from "${ROOT}/src/testing/exports.ts"; ` +
      "await using cluster = await RealCluster.start({ replicas: 1 }); " +
      "const kv = await connect({ addresses: cluster.addresses }); " +
      'await kv.put(7, "in"); kv.close(); ' +
      'console.log(await cluster.get(7), (await fetch(cluster.url("r1") + "/v1/status")).status);';
    const deno = `no_proxy='*' ${UNCHECKED} ${Deno.execPath()} eval --config ${ROOT}/deno.json`;
    assertEquals(await me.run("shop", `${deno} '${test}'`), "in 401\n");
    assertEquals(await me.run(".", "ls state"), "");
  },
);
