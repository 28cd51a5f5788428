/** The types of the faults that can be injected into a running replica. Wire format: only append. @module */

/** A fault injected into one replica. A fault affects the links to peers, the whole process, or the clock. */
export type Fault =
  /** Drops all messages to these peers (`to`), from them (`from`), or both. */
  | { readonly kind: "cut"; readonly peers: readonly string[]; readonly way: "both" | "to" | "from" }
  /** Delays each message to and from all peers. */
  | { readonly kind: "delay"; readonly delay_ms: number }
  /** Drops about this percentage of the messages to and from all peers. */
  | { readonly kind: "drop"; readonly percent: number }
  /** Pauses the replica: its timers stop, and only `fault` requests are answered. */
  | { readonly kind: "pause" }
  /** Sets the wall clock ahead, or back if `skew_ms` is negative. */
  | { readonly kind: "skew"; readonly skew_ms: number };

/** An active fault. */
export type ActiveFault = Fault & {
  /** Time until the fault ends automatically. */
  readonly left_ms: number;
};
