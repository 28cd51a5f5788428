/** Checks whether a replica can listen on its addresses, and suggests a fix if listening fails. @module */
import { type Place, placeText } from "../../config/cluster.ts";
import { FAIL_EXIT, failing, type Finding, fine } from "./finding.ts";

/** An address of a replica. */
export interface ListenAddress {
  readonly id: string;
  readonly name: "address" | "HTTP address";
  readonly place: Place;
  /** Source of the address, for messages: the cluster file, or an environment variable. */
  readonly source: string;
}

/** Opens a listener and closes it again. Throws the same errors as `Deno.listen`. */
export function tryListen({ host, port }: Place): void {
  Deno.listen({ hostname: host, port }).close();
}

/** Explains an error of `Deno.listen` and suggests a fix; undefined for errors without a known fix. */
export function listenFailure(cause: unknown, address: ListenAddress): Finding | undefined {
  const { id, name, place } = address;
  const topic = topicOf(address);
  const subject = `the ${name} ${placeText(place)} of ${id}`;
  if (cause instanceof Deno.errors.AddrInUse) {
    const mend = `stop the program that listens there (ss -ltnp shows it), or ${changeAdvice(address)}`;
    return failing(topic, `${subject} is already in use`, mend, FAIL_EXIT.passes);
  }
  if (cause instanceof Deno.errors.AddrNotAvailable) {
    const mend = `start ${id} on its own machine, or ${changeAdvice(address)}`;
    return failing(topic, `${subject} is not an address of this machine`, mend, FAIL_EXIT.change);
  }
  return undefined;
}

/** Checks whether the replica could listen on an address. */
export function checkListen(address: ListenAddress): Finding {
  const text = placeText(address.place);
  const topic = topicOf(address);
  try {
    tryListen(address.place);
    return fine(topic, `${text} is free`);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    return listenFailure(cause, address) ??
      failing(topic, `cannot listen on ${text}: ${reason}`, changeAdvice(address), FAIL_EXIT.change);
  }
}

function topicOf({ name }: ListenAddress): "port" | "http" {
  return name === "address" ? "port" : "http";
}

function changeAdvice({ id, name, source }: ListenAddress): string {
  return `give ${id} another ${name} in ${source}`;
}
