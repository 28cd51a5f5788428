/**
 * What the operator may do. Each step draws its machines and words by itself, without a look at the cluster, so most
 * steps are mistakes.
 * @module
 */
import { fail } from "../../src/base/failure.ts";
import type { Random } from "../../src/base/random.ts";
import { withMember, withoutMember } from "../../src/cli/cluster/edits.ts";
import { type ClusterTable, membersOf } from "../../src/config/agreed.ts";
import type { ClusterConfig } from "../../src/config/cluster.ts";
import { withEdits } from "../../src/config/edits.ts";
import { addressOf, fileOf, KINDS, type Lab } from "./lab.ts";
import type { CommandLine, Machine, Stowed } from "./machine.ts";
import { runClient } from "./terminal.ts";

const PATIENCE_MS = 8000;

/** A step may go on beside the next ones. */
export type Step = (lab: Lab, random: Random) => unknown;

/** Mostly a founder, because spare machines are seldom members. */
function any({ machines, founderCount }: Lab, random: Random): Machine {
  return random.pick(random.chance(750) ? machines.slice(0, founderCount) : machines);
}

function spare({ machines, founderCount }: Lab, random: Random): Machine {
  return random.pick(random.chance(850) ? machines.slice(founderCount) : machines);
}

function some(lab: Lab, random: Random): Machine[] {
  return random.chance(600) ? [any(lab, random)] : lab.machines.filter(() => random.chance(500));
}

/** Mostly one that the operator's file has. */
function keyspace({ file }: Lab, random: Random): string {
  return random.pick(random.chance(700) ? [...file.keyspaces.keys()] : Object.keys(KINDS));
}

function aWhile(lab: Lab, random: Random): Promise<void> {
  return lab.pause(random.pick([0, 300, 2000, 5000, 10_000]) + random.below(300));
}

/** Waits, and half of the time first changes the cluster, so that changes often fall between the two halves of a step. */
async function meanwhile(lab: Lab, random: Random): Promise<void> {
  while (random.chance(500)) await random.pick(lab.changes)(lab, random.fork());
  await aWhile(lab, random);
}

/** Stops the machines, and starts those that ran a while later. */
async function whileDown(
  lab: Lab,
  random: Random,
  machines: readonly Machine[],
  work = (_: Machine): void => {},
): Promise<void> {
  await Promise.all(machines.map(async (machine) => {
    const wasUp = !machine.replica.isDown;
    machine.stop(random.pick(["kill", "power"] as const));
    work(machine);
    await (machine === machines[0] ? meanwhile : aWhile)(lab, random);
    if (wasUp && machine.replica.isDown) machine.start();
  }));
}

/** Gives a machine another directory, and tells the judge. */
export function replaceDirectory(lab: Lab, machine: Machine, how: string, next?: Stowed): Stowed {
  lab.world.trace(`$ ${machine.id} ${how}`);
  const before = machine.exchange(machine.isLost ? undefined : next);
  lab.judge.onTaken(before.directory.values, `${machine.id} ${how}`, {
    isForgotten: next?.files !== undefined,
  });
  return before;
}

export function swapDisks(lab: Lab, one: Machine, other: Machine): void {
  const first = replaceDirectory(lab, one, "gives its disk away");
  const second = replaceDirectory(lab, other, `gets the disk of ${one.id}`, first);
  replaceDirectory(lab, one, `gets the disk of ${other.id}`, second);
}

/** Starts a replica with flags. They stay on its command line if the operator forgets to remove them. */
export function startWith(lab: Lab, machine: Machine, line: CommandLine, { isLeft = false } = {}): void {
  lab.world.trace(`$ start ${machine.id} ${JSON.stringify(line)}${isLeft ? ", for good" : ""}`);
  machine.start(line);
  if (!isLeft) machine.line = {};
}

/** Restores all directories as the manual says. */
export function restoreAll(
  lab: Lab,
  copies: ReadonlyMap<Machine, Stowed>,
  flags: { readonly isLeft?: boolean } = {},
): void {
  const machines = lab.machines.filter(({ isLost }) => !isLost);
  for (const machine of machines) machine.stop();
  for (const machine of machines) replaceDirectory(lab, machine, "is restored", copies.get(machine));
  lab.judge.onRestored();
  for (const machine of lab.members) startWith(lab, machine, { isRestored: true }, flags);
}

function drawEdit(lab: Lab, random: Random): (content: ClusterTable) => ClusterTable {
  const [joining, leaving, name] = [spare(lab, random), any(lab, random), keyspace(lab, random)];
  const [kind, value] = [random.below(4), random.between(1, 3)];
  const agreed = lab.newest.value.content;
  return (content) => {
    if (kind === 0) return agreed;
    if (kind === 1) {
      return withEdits(content, [{
        path: ["keyspace", name],
        value: { ...KINDS[name], replication: value },
      }]);
    }
    const edited = kind === 2
      ? withMember(content, { id: joining.id, address: addressOf(joining), http: undefined })
      : withoutMember(content, leaving.id);
    return edited.ok ? edited.value : content;
  };
}

function edited(file: ClusterConfig, edit: (content: ClusterTable) => ClusterTable): ClusterConfig {
  return fileOf(edit(file.content)) ?? file;
}

function startNewcomer(lab: Lab, random: Random, machine: Machine): void {
  const listed = withMember(lab.file.content, {
    id: machine.id,
    address: addressOf(machine),
    http: undefined,
  });
  const founders = lab.machines.slice(0, lab.founderCount);
  machine.file = lab.copies !== undefined
    ? lab.viewOf(machine, random.chance(500) ? [machine] : [...founders, machine])
    : listed.ok && random.chance(600)
    ? edited(lab.file, () => listed.value)
    : lab.file;
  startWith(lab, machine, {});
}

/** Starts a new replica early, late or never. */
async function withNewcomer(
  lab: Lab,
  random: Random,
  add: (machine: Machine) => Promise<unknown>,
): Promise<void> {
  const [machine, when] = [spare(lab, random), random.pick(["early", "early", "late", "late", "never"])];
  if (when === "early") startNewcomer(lab, random, machine);
  if (when === "early") await aWhile(lab, random);
  lab.spawn(add(machine));
  if (when === "late") await aWhile(lab, random).then(() => startNewcomer(lab, random, machine));
}

export async function changePeers(
  lab: Lab,
  through: Machine,
  type: "add" | "remove",
  { host, id }: Machine,
): Promise<void> {
  if (!through.replica.isReady) return;
  lab.world.trace(`$ ${type} ${id} through /peers of ${through.id}`);
  const gaveUp = lab.pause(PATIENCE_MS).then(() => fail({ message: "no answer yet" }));
  const result = await Promise.race([through.members![type](`${host}:8080`), gaveUp]);
  lab.world.trace(
    `  ${type} ${id}: ${result.ok ? `ok ${result.value.warning ?? ""}` : result.failure.message}`,
  );
}

const MACHINE_STEPS: Readonly<Record<string, Step>> = {
  stop: (lab, random) => whileDown(lab, random, some(lab, random)),
  async cut(lab, random): Promise<void> {
    const side = some(lab, random);
    const pairs = side.flatMap((one) =>
      lab.machines.filter((other) => !side.includes(other)).flatMap((other) =>
        [[one.id, other.id], [other.id, one.id]] as const
      )
    );
    lab.world.trace(`$ cut off ${side.map(({ id }) => id).join(" ")}`);
    for (const [from, to] of pairs) lab.network.block(from, to);
    await aWhile(lab, random);
    for (const [from, to] of pairs) lab.network.unblock(from, to);
  },
  async skew(lab, random): Promise<void> {
    const [machines, { queue }] = [some(lab, random), lab.world];
    lab.world.trace(`$ the clocks of ${machines.map(({ id }) => id).join(" ")} are ahead`);
    for (const { replica } of machines) replica.clock.set(queue.nowMs, 8000);
    await aWhile(lab, random);
    for (const { replica } of machines) replica.clock.set(queue.nowMs, 0);
  },
  wipe: (lab, random) =>
    whileDown(lab, random, some(lab, random), (machine) => replaceDirectory(lab, machine, "is wiped")),
  lose(lab, random): void {
    const machine = any(lab, random);
    replaceDirectory(lab, machine, "is lost for good");
    machine.isLost = true;
  },
  fill(lab, random): void {
    const { id, replica: { disk } } = any(lab, random);
    lab.world.trace(`$ the disk of ${id} is full for good`);
    // Less than the reserve is left, so that the replica refuses values and can still store its own state.
    disk.bytesMax = disk.usedBytes() + 100_000;
  },
  async unmount(lab, random): Promise<void> {
    const machine = any(lab, random);
    const disk = replaceDirectory(lab, machine, "runs without its disk");
    machine.start();
    await meanwhile(lab, random);
    replaceDirectory(lab, machine, "gets its disk back", disk);
    machine.start();
  },
  async "put back"(lab, random): Promise<void> {
    const machines = some(lab, random);
    const copies = new Map(machines.map((machine) => [machine, machine.snapshot()]));
    await meanwhile(lab, random);
    await whileDown(
      lab,
      random,
      machines,
      (machine) => replaceDirectory(lab, machine, "gets an old copy", copies.get(machine)),
    );
  },
  async restore(lab, random): Promise<void> {
    const copies = new Map<Machine, Stowed>();
    for (const machine of random.shuffle(lab.machines)) {
      copies.set(machine, machine.snapshot());
      if (random.chance(200)) await meanwhile(lab, random);
    }
    await aWhile(lab, random);
    restoreAll(lab, copies, { isLeft: random.chance(300) });
  },
  async swap(lab, random): Promise<void> {
    const [one, other] = [any(lab, random), any(lab, random)];
    for (let count = 0; count < 2 && one !== other; count++) {
      swapDisks(lab, one, other);
      for (const machine of [one, other]) machine.start();
      await lab.pause(random.below(200));
    }
  },
  flag(lab, random): void {
    const acceptLoss = [keyspace(lab, random)];
    const line = random.pick<CommandLine>([{ acceptLoss }, { acceptLoss }, { isRebuilt: true }, {
      isRebuilt: true,
      acceptLoss,
    }, { isRestored: true }]);
    startWith(lab, any(lab, random), line, { isLeft: random.chance(600) });
  },
};

const VIEW_STEPS: Readonly<Record<string, Step>> = {
  add: (lab, random) =>
    withNewcomer(lab, random, (machine) => changePeers(lab, any(lab, random), "add", machine)),
  remove: (lab, random) => changePeers(lab, any(lab, random), "remove", any(lab, random)),
};

const FILE_STEPS: Readonly<Record<string, Step>> = {
  add: (lab, random) =>
    withNewcomer(lab, random, (machine) => {
      const verb = random.pick([
        "add",
        "add",
        `replace ${any(lab, random).id}`,
        `replace --gone ${any(lab, random).id}`,
      ]);
      return runClient(lab, `member ${verb} ${machine.id} ${addressOf(machine)} --yes`);
    }),
  remove: (lab, random) =>
    runClient(
      lab,
      `member ${random.pick(["remove", "remove --gone", "remove --gone", "forget"])} ${
        any(lab, random).id
      } --yes`,
    ),
  async keyspace(lab, random): Promise<void> {
    const name = keyspace(lab, random);
    const options = Object.entries({ ...KINDS[name], replication: random.between(1, 3) }).map((option) =>
      option.join("=")
    );
    if (random.chance(600)) {
      await runClient(lab, `keyspace drop ${name} --yes${random.pick(["", " --purge"])}`);
    }
    if (random.chance(800)) await runClient(lab, `keyspace create ${name} ${options.join(" ")}`);
  },
  setting: (lab, random) =>
    runClient(
      lab,
      random.pick([
        `setting ${keyspace(lab, random)}.replication ${random.between(1, 3)}`,
        `setting ${keyspace(lab, random)}.replication ${random.between(1, 3)}`,
        `setting request_timeout_ms ${random.between(1500, 2500)}`,
        `setting election_timeout_ms ${random.between(500, 700)}`,
        "upgrade finish",
        "apply --cancel --yes",
      ]),
    ),
  async apply(lab, random): Promise<void> {
    const { content } = lab.file = edited(lab.file, drawEdit(lab, random));
    const flags = random.pick(["", "", " --force"]);
    for (const machine of lab.machines.slice(lab.founderCount)) {
      const isListed = lab.file.members.some(({ id }) => id === machine.id);
      if (isListed && machine.replica.isDown && random.chance(700)) startNewcomer(lab, random, machine);
    }
    await aWhile(lab, random);
    const [before, { file }] = [lab.newest, lab];
    const { ok } = await runClient(lab, `apply --yes${flags}`);
    const members = [before, lab.newest].map(({ value }) => membersOf({ content: value.content }).join());
    const isAlone = lab.newest.number === before.number && file.content === content &&
      lab.judge.disturbedMs < 0;
    const isAsked = lab.members.some(({ id, replica }) =>
      replica.isReady && membersOf({ content }).includes(id)
    );
    if (ok && isAlone && isAsked && !members.includes(membersOf({ content }).join())) {
      lab.world.violate("false_ok", `apply has said ok, and the members are still ${members[1]}`);
    }
  },
  edit(lab, random): Promise<void> {
    const [edit, machines] = [drawEdit(lab, random), random.chance(500) ? lab.machines : some(lab, random)];
    lab.world.trace(`$ the files of ${machines.map(({ id }) => id).join(" ")} are edited`);
    return whileDown(lab, random, machines, (machine) => machine.file = edited(machine.file, edit));
  },
};

/** A few kinds of step for one run, so that each meets itself and the others often. */
export function drawKinds(lab: Lab, random: Random): Step[] {
  lab.changes = random.shuffle(Object.values(lab.copies === undefined ? FILE_STEPS : VIEW_STEPS)).slice(
    0,
    random.between(1, 2),
  );
  return [
    ...random.chance(600) ? [MACHINE_STEPS.stop!] : [],
    ...random.shuffle(Object.values(MACHINE_STEPS)).slice(0, random.between(1, 2)),
    ...lab.changes,
  ];
}
