/**
 * The operator after the faults, who reads `status`, runs the first remedy, and repeats. All that it knows beyond that
 * is the cluster file of its cluster, and which machines are lost.
 * @module
 */
import { configOf, isWithout } from "../../config/agreed.ts";
import type { Remedy } from "../../protocol/remedy.ts";
import type { Health } from "../../view/health.ts";
import type { Lab } from "./lab.ts";
import { addressOf, fileOf } from "./plan.ts";
import type { Machine } from "./machine.ts";
import { replaceDirectory, startWith, swapDisks } from "./steps.ts";
import { runClient } from "./terminal.ts";

const POLL_MS = 1000;

/** A remedy that loses data must have stood for this many polls, because many problems pass. */
const POLLS_BEFORE_LOSS = 5;
const POLLS_BEFORE_OTHERS = 2;

/** The operator gives up after this many polls without a remedy, or this many remedies. */
const IDLE_POLLS_MAX = 30;
const REMEDIES_MAX = 16;

/** Whether the cluster has become healthy. If not, that is a violation. */
export async function followAdvice(lab: Lab): Promise<boolean> {
  const random = lab.world.draw("new machines");
  const hasNewAddress = new Set(lab.machines.filter(() => lab.copies === undefined && random.chance(500)));
  const isPossible = ({ on = [], if_lost }: Remedy, _: number, all: readonly Remedy[]): boolean => {
    const isElsewhere = (id: string): boolean =>
      hasNewAddress.has(lab.machine(id)!) && all.some((each) => each.if_lost === id);
    return if_lost === undefined
      ? !on.some((id) => lab.machine(id)!.isLost && isElsewhere(id))
      : lab.machine(if_lost)!.isLost;
  };
  const tried = new Set<string>();
  let [last, stood, idle, followed] = ["", 0, 0, 0];
  for (;;) {
    await lab.pause(POLL_MS);
    const { health, move } = await statusOf(lab);
    freeDisks(lab, { isLastResort: idle > IDLE_POLLS_MAX / 2 && !move?.waits_for?.includes("not equal") });
    const possible = health.remedies?.filter(isPossible) ?? [];
    // One that has not helped gives way to the next.
    const remedy = possible.find((each) => !tried.has(JSON.stringify(each))) ??
      possible[followed % possible.length];
    const text = JSON.stringify(remedy ?? health.state === "healthy");
    stood = text === last ? stood + 1 : 1;
    last = text;
    if (health.state === "healthy" && move === undefined && stood >= POLLS_BEFORE_OTHERS) return true;
    if (++idle > IDLE_POLLS_MAX || followed > REMEDIES_MAX) {
      const kind = followed > REMEDIES_MAX ? "advice_fails" : "no_advice";
      lab.world.violate(kind, JSON.stringify([remedy?.command, ...health.problems, move?.waits_for]));
      return false;
    }
    if (remedy === undefined || stood < (remedy.loses ? POLLS_BEFORE_LOSS : POLLS_BEFORE_OTHERS)) continue;
    [stood, idle] = [0, 0];
    followed++;
    tried.add(text);
    await follow(lab, remedy);
  }
}

async function statusOf(
  lab: Lab,
): Promise<{ readonly health: Health; readonly move?: { readonly waits_for?: string } }> {
  const config = configOf(lab.newest.value);
  if (config.ok) lab.file = config.value;
  return await runClient(lab, "status") as { readonly health: Health };
}

/** The disk of a replica that is being replaced must not keep the others from copying its keys. */
function freeDisks(
  { machines, newest: { value: { content } } }: Lab,
  { isLastResort }: { readonly isLastResort: boolean },
): void {
  for (const { id, replica } of machines) if (isLastResort || !isWithout({ content }, id)) replica.mend();
}

/** Runs a remedy, and if that fails, the remedy of the failure. */
async function follow(lab: Lab, { command, on = [], if_lost }: Remedy): Promise<void> {
  const machines = on.map((id) => lab.machine(id)!);
  let next: Remedy | undefined;
  if (command.startsWith("quartet replica")) next = await start(lab, machines, command);
  else if (command === "kill PID") machines.forEach((machine) => machine.stop());
  else if (command.startsWith("quartet client config >")) next = await replaceFiles(lab, machines);
  else {
    const lost = lab.machine(if_lost ?? "");
    const line = command.replace("quartet client ", "").replace(
      "HOST:PORT",
      () => addressOf({ host: newHostOf(lost!) }),
    );
    const { ok, error, remedy } = await runClient(lab, line);
    if (lost !== undefined && command.includes("HOST:PORT") && (ok || error === "timeout")) {
      Object.assign(lost, { host: newHostOf(lost), isLost: false });
    }
    next = remedy as Remedy | undefined;
    if (next !== undefined) next = { if_lost, ...next };
  }
  if (next !== undefined && next.command !== command) await follow(lab, next);
}

function newHostOf({ host }: Machine): string {
  return host.replace(/^10\.0\./, "10.1.");
}

async function start(lab: Lab, machines: readonly Machine[], command: string): Promise<Remedy | undefined> {
  const acceptLoss = /--accept-loss (\S+)/.exec(command)?.[1]?.split(",");
  for (const machine of machines) {
    if (command.includes("--data")) await giveOwnDirectory(lab, machine);
    machine.isLost = false;
    startWith(lab, machine, {
      ...(command.includes("--rebuild") && { isRebuilt: true }),
      ...(command.includes("--restore") && { isRestored: true }),
      ...(acceptLoss !== undefined && { acceptLoss }),
    });
  }
  await lab.pause(POLL_MS);
  return machines.map(({ refusal }) => refusal?.remedy).find(Boolean);
}

/** The replica gets its own directory if another machine has it, and otherwise an empty one. */
async function giveOwnDirectory(lab: Lab, machine: Machine): Promise<void> {
  for (const other of lab.machines) {
    if (other !== machine && await other.owner() === machine.id) return swapDisks(lab, machine, other);
  }
  replaceDirectory(lab, machine, "gets an empty directory");
}

async function replaceFiles(lab: Lab, machines: readonly Machine[]): Promise<Remedy | undefined> {
  const file = fileOf(lab.newest.value.content)!;
  lab.world.trace(`$ the files of ${machines.map(({ id }) => id).join(" ")} are replaced`);
  for (const machine of machines) {
    machine.file = { ...file, isFromEnvironment: machine.file.isFromEnvironment };
  }
  return await start(lab, machines, "");
}
