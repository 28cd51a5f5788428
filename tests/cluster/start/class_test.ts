/**
 * A class on one machine: accounts without root start local clusters at the same moment, and take drawn steps.
 * A whole class: `QUARTET_CLASS_ACCOUNTS=6 QUARTET_CLASS_SECONDS=300 deno task test class_test --verbose`.
 * @module
 */
import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { join } from "@std/path";
import { print } from "../../../scripts/print.ts";
import { ROOT } from "../../../scripts/repository.ts";
import { Random } from "../../../src/base/random.ts";
import { findCluster } from "../../../src/cli/local/data_directory.ts";
import { requiredInCi, whyNoProgram } from "../../harness/abilities.ts";
import { asRoot, commandAs, install } from "../../harness/accounts.ts";
import { eventually } from "../../../src/testing/eventually.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";
import type { CommandResult } from "../../harness/processes.ts";

const ACCOUNTS = Number(Deno.env.get("QUARTET_CLASS_ACCOUNTS") ?? 2);
const SECONDS = Number(Deno.env.get("QUARTET_CLASS_SECONDS") ?? 0);
const FIRST_UID = 61_000;
const STEPS = ["put", "kill", "restart", "create", "stop", "log out"] as const;

/** Every second student has a clone, and the others have the shipped program. Every third cluster is private. */
class Student {
  readonly home: string;
  readonly #hasClone: boolean;
  readonly #cluster: string;
  readonly #random: Random;
  readonly #keys: string[] = [];
  readonly #keyspaces: string[] = [];
  stepCount = 0;

  constructor(readonly machine: LoneMachine, readonly index: number) {
    this.home = machine.folder(`student${index}`);
    this.#hasClone = index % 2 === 0;
    this.#cluster = this.#hasClone ? "deno task -q cluster" : "quartet replica --local";
    this.#random = new Random(index);
  }

  async moveIn(): Promise<void> {
    if (this.#hasClone) {
      const { npmCache } = JSON.parse(await asRoot('"$1" info --json', Deno.execPath()));
      const copy =
        'cp -r deno.json deno.lock main.ts cluster.toml src scripts "$1"; mkdir "$1/deno"; cp -RH "$2" "$1/deno"';
      await asRoot(copy, this.home, npmCache);
    }
    await asRoot('chown -R "$2:$2" "$1"; chmod 700 "$1"', this.home, String(FIRST_UID + this.index));
  }

  start(): Promise<string> {
    return this.#must(`${this.#cluster} -d${this.index % 3 === 2 ? " --private" : ""}`);
  }

  /** Takes each step once in a drawn order, and goes on until `endMs`. */
  async work(endMs: number): Promise<void> {
    await this.#take("put");
    do {
      for (const left = [...STEPS]; left.length > 0; this.stepCount++) {
        await this.#take(left.splice(this.#random.below(left.length), 1)[0]!);
        await this.#checkKeys();
      }
    } while (performance.now() < endMs);
    assertEquals(
      (await this.#must(this.#client("config"))).match(/of_\d+_\d+/g)?.sort(),
      this.#keyspaces.sort(),
    );
    assertEquals(await this.#must(this.#client(`--keyspace items get ${this.#keys[0]}`)), "mine\n");
    if (this.#hasClone) await asRoot('cmp "$1/cluster.toml" "$2/cluster.toml"', ROOT, this.home);
  }

  async #take(step: typeof STEPS[number]): Promise<unknown> {
    const replica = `r${this.#random.between(1, 4)}`;
    const name = `of_${this.index}_${this.#keys.length + this.#keyspaces.length}`;
    switch (step) {
      case "put":
        this.#keys.push(name);
        return await this.#served(`--keyspace items put ${name} mine`);
      case "create":
        this.#keyspaces.push(name);
        return await this.#must(`${this.#client("wait up")} && ${this.#client(`keyspace create ${name}`)}`);
      case "kill":
        await this.#must(`${this.#cluster} kill ${replica}`);
        await this.#checkKeys();
        return await this.#must(`${this.#cluster} start ${replica}`);
      case "restart":
        return await this.#must(`${this.#cluster} restart ${replica}`);
      case "stop":
        await this.#must(`${this.#cluster} stop`);
        assertEquals((await this.#run(this.#client("--keyspace items put of_0_999 stray"))).code, 5);
        return await this.start();
      case "log out":
        return await this.#logOut({ hasNohup: (this.index + this.#keyspaces.length) % 2 === 0 });
    }
  }

  /** Runs the cluster in a terminal, and closes that. */
  async #logOut({ hasNohup }: { readonly hasNohup: boolean }): Promise<void> {
    await this.#must(`${this.#cluster} stop`);
    const line = hasNohup ? `: >nohup.out; nohup ${this.#cluster} & exec tail -f nohup.out` : this.#cluster;
    const command = this.#command(`exec script -qc '${line}' /dev/null`);
    await (await this.machine.startCommand(this.home, command, "Ctrl-C stops")).end("SIGKILL");
    if (hasNohup) return assertMatch(await this.#must(`${this.#cluster} status`), /(.* ready .*\n){4}/);
    await eventually(() => {
      const { supervisor, replicas } = findCluster(
        join(this.home, this.#hasClone ? "data" : "quartet-local/data"),
      );
      return supervisor === undefined && replicas.length === 0;
    }, { withinMs: 30_000, what: "the whole cluster stops with its terminal" });
    await this.start();
  }

  async #checkKeys(): Promise<void> {
    assertEquals((await this.#served("--keyspace items scan")).match(/of_\d+_\d+/g), this.#keys.toSorted());
  }

  /** On an overloaded machine, replicas may take each other for dead for a moment. */
  async #served(words: string): Promise<string> {
    const { code, stdout, stderr } = await this.#run(this.#client(words));
    if (code === 0) return stdout;
    print(`student ${this.index} repeats ${words}: ${stderr}`);
    assert(code === 5 || code === 6, stderr);
    return await this.#must(this.#client(words));
  }

  #client(words: string): string {
    return `${this.#hasClone ? "deno task -q" : "quartet"} client ${words}`;
  }

  async #must(line: string): Promise<string> {
    const { code, stdout, stderr } = await this.#run(line);
    assertEquals(code, 0, `student ${this.index}: ${line}\n${stdout}${stderr}`);
    return stdout;
  }

  #run(line: string): Promise<CommandResult> {
    return this.machine.run(this.home, ...this.#command(line));
  }

  #command(line: string): string[] {
    return commandAs({ machine: this.machine, uid: FIRST_UID + this.index, home: this.home }, line);
  }
}

Deno.test({
  ...requiredInCi(
    await whyNoNamespaces() ?? await whyNoProgram("setpriv", "script"),
    "Each student of a class on one machine sees only their own data",
  ),
  async fn(): Promise<void> {
    await using machine = await LoneMachine.make();
    await install(machine);
    const students = Array.from({ length: ACCOUNTS }, (_, index) => new Student(machine, index));
    for (const student of students) await student.moveIn();
    const starts = await Promise.all(students.map((student) => student.start()));
    const first = starts.filter((text) => !text.includes("may now reach somebody else"));
    assertEquals(first.length, 1);
    assertStringIncludes(first[0]!, "http://127.0.0.1:8411/");
    const endMs = performance.now() + 1000 * SECONDS;
    const ends = await Promise.allSettled(students.map((student) => student.work(endMs)));
    assertEquals(ends.flatMap((end) => end.status === "rejected" ? [end.reason.stack] : []), []);
    print(`steps of each student: ${students.map(({ stepCount }) => stepCount).join(" ")}`);
  },
});
