/**
 * Tells apart the local clusters that `quartet replica --local` starts. On a shared machine, these clusters have
 * the same name, replica ids and default ports. So each replica also sends a mark in its hello, which names the
 * cluster's owner and cluster file. The mark only prevents mistakes; `host/admission.ts` or a secret keeps others out.
 *
 * @module
 */
import { printable } from "../base/printable.ts";
import { isFields } from "../protocol/fields.ts";

/**
 * Identifies a local cluster: who has started it, and from which cluster file. This is a wire format, so fields may
 * only be added.
 */
export interface LocalMark {
  /** The owner's name, for messages. */
  readonly user: string;
  /** The owner's user id; on Windows, the name. */
  readonly account: string;
  /** The real path of the cluster file. */
  readonly file: string;
  /**
   * A random id that changes whenever the cluster starts without any data. `isSameMark` ignores it, because the
   * cluster still counts as the same local cluster.
   */
  readonly generation?: string | undefined;
  /** Set if quartet has made the cluster's secret, which the owner's programs then find by themselves. */
  readonly private?: true;
}

/** What a replica says about itself in its hello, its first line in the handshake. */
export interface Sender {
  readonly id: string;
  readonly epoch: string;
  readonly local?: LocalMark | undefined;
  readonly account?: string | undefined;
}

export function isLocalMark(value: unknown): value is LocalMark {
  return isFields(value) && [value.user, value.account, value.file].every((each) => typeof each === "string");
}

export function isSameMark(one: LocalMark, other: LocalMark): boolean {
  return one.account === other.account && one.file === other.file;
}

/** Names the cluster of a replica that is not the expected one. */
export function markText(mark: LocalMark | undefined): string {
  return mark === undefined
    ? "another cluster"
    : printable(`the local cluster of ${mark.user} (${mark.file})`);
}
