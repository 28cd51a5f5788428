/**
 * Runs the files of the image as a container engine does: each container has a root directory and a network namespace,
 * and container N has the address 10.0.N.2 behind one host. Requires Linux, root and `QUARTET_BINARY`.
 * @module
 */
import { existsSync } from "node:fs";
import { assertEquals } from "@std/assert";
import { dirname, join } from "@std/path";
import { ROOT } from "../../scripts/repository.ts";
import { LoneMachine, type RunningCommand } from "./lone_machine.ts";
import { binaryUnderTest, type CommandResult, runCommand } from "./processes.ts";

export const LAB = join(ROOT, "scripts", "lab");

/** The arguments of an instruction of the Containerfile. */
export function instruction(word: string): string {
  return new RegExp(`^${word} (.*)$`, "m").exec(Deno.readTextFileSync(join(LAB, "Containerfile")))![1]!;
}

/** Runs `collect_image`, and returns a build context with its output. */
export async function collect(machine: LoneMachine, binary = binaryUnderTest()!): Promise<string> {
  const context = machine.folder("context");
  await Deno.mkdir(join(context, "dist"));
  const env = { BINARY: binary, OUTPUT: join(context, "dist", "image.tar") };
  const { code, stdout, stderr } = await runCommand(join(LAB, "collect_image"), [], "", env);
  assertEquals([code, stdout], [0, `made ${env.OUTPUT}\n`], stderr);
  return context;
}

/** Runs a script that must succeed, and returns its output. */
export async function shell(machine: LoneMachine, script: string): Promise<string> {
  const { code, stdout, stderr } = await machine.run(machine.directory, "sh", "-ec", script);
  assertEquals(code, 0, `${script}\n${stderr}`);
  return stdout;
}

export interface Container {
  /** Writes a file that belongs to root, and by default to the group of the container. */
  mount(path: string, text: string, mode?: number, gid?: number): void;
  /** Empty if the file does not exist. */
  read(path: string): string;
  start(command: readonly string[]): Promise<RunningCommand>;
  exec(command: readonly string[]): Promise<CommandResult>;
}

const MOUNT = 'mount -t proc proc "$1/proc" && mount --rbind /dev "$1/dev" && shift && exec "$@"';

export class Containers implements AsyncDisposable {
  readonly #machines: LoneMachine[] = [];

  private constructor(readonly host: LoneMachine) {}

  /** A binary that was compiled without a network may lack TLS, so `script` puts this Deno and the script in its place. */
  static async make(program: "binary" | "script"): Promise<Containers> {
    const host = await LoneMachine.make();
    await collect(host, program === "script" ? Deno.execPath() : undefined);
    await shell(host, "mkdir image; tar -xpf context/dist/image.tar -C image; mkdir image/proc image/dev");
    if (program === "script") {
      await shell(host, "install -D /usr/bin/env image/usr/bin/env; cd image/usr/local/bin; mv quartet deno");
      const output = join(host.directory, "image/usr/local/bin/quartet");
      const { code, stderr } = await runCommand(Deno.execPath(), [
        "task",
        "compile",
        "--script",
        "--output",
        output,
      ]);
      assertEquals(code, 0, stderr);
    }
    await shell(host, "echo 1 > /proc/sys/net/ipv4/ip_forward");
    return new Containers(host);
  }

  /** `env` has words such as `K=2`. `runAs` is `UID` or `UID:GID`. */
  async add(number: number, env: readonly string[], runAs = instruction("USER")): Promise<Container> {
    const machine = await LoneMachine.make();
    this.#machines.push(machine);
    const [root, namespace] = [machine.folder("root"), machine.namespace];
    await shell(
      this.host,
      `cp -al image/. ${root}
      ip link add c${number} type veth peer name eth0 netns ${namespace}
      ip address add 10.0.${number}.1/24 dev c${number}; ip link set c${number} up`,
    );
    await shell(
      machine,
      `ip address add 10.0.${number}.2/24 dev eth0; ip link set eth0 up; ip route add default via 10.0.${number}.1`,
    );
    const [user, group = user] = runAs.split(":") as [string, string?];
    const inside = [
      ...[
        "unshare",
        "--mount",
        "sh",
        "-c",
        MOUNT,
        "sh",
        root,
        "env",
        "-i",
        ...instruction("ENV").split(" "),
        "DENO_DIR=/tmp/deno",
        "DENO_NO_UPDATE_CHECK=1",
        ...env,
      ],
      ...[
        "/usr/bin/unshare",
        "--root",
        root,
        "--wd",
        instruction("WORKDIR"),
        "--setuid",
        user,
        "--setgid",
        group,
      ],
    ];
    return {
      mount(path, text, mode = 0o444, gid = Number(group)): void {
        Deno.mkdirSync(dirname(root + path), { recursive: true });
        Deno.writeTextFileSync(root + path, text, { mode });
        Deno.chownSync(root + path, 0, gid);
      },
      read: (path) => existsSync(root + path) ? Deno.readTextFileSync(root + path) : "",
      start: (command) => machine.startCommand(root, [...inside, ...command], "ready "),
      exec: (command) => machine.run(root, ...inside, ...command),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#machines, this.host].map((machine) => machine[Symbol.asyncDispose]()));
  }
}
