/**
 * What the user has chosen on the page without changing the run. The choices end the page's link, so that a reload
 * keeps them. The page may run in a sandbox, where the browser's storage and `history.state` do not outlast a reload.
 * @module
 */
import type { Level } from "../protocol/level.ts";
import { type Kind, levelsOf, REPLICAS_MAX } from "./plan.ts";

/** The separator that precedes the choices in the page's link. */
export const CHOSEN = "&chosen=";

export const SPEEDS = [[0.05, "slow motion"], [0.25, "¼ speed"], [1, "real time"], [4, "4 × speed"]] as const;

export interface Choices {
  readonly through: string;
  readonly level: Level;
  readonly speed: number;
  readonly isPlaying: boolean;
  readonly showsHint: boolean;
  readonly key?: string;
  /** Absent while the field has the page's suggestion. */
  readonly value?: string | undefined;
}

/** Encodes the choices, such as `r3,ONE,0.25,play,hint,key=x,value=red`. */
export function encodeChoices(
  { through, level, speed, isPlaying, showsHint, key, value }: Choices,
): string {
  const fields = Object.entries({ key, value }).map(([name, text]) =>
    text !== undefined && new URLSearchParams({ [name]: text })
  );
  return [through, level, speed, isPlaying && "play", showsHint && "hint", ...fields].filter(Boolean).join();
}

/** Parses the text of `encodeChoices`; undefined if it is invalid for this kind of keyspace. */
export function parseChoices(text: string, kind: Kind): Choices | undefined {
  const [through = "", levelText, speedText, ...flags] = text.split(",");
  const isReplica = /^r[1-9]$/.test(through) && Number(through[1]) <= REPLICAS_MAX;
  const level = levelsOf(kind).find((each) => each === levelText);
  const speed = SPEEDS.find(([each]) => String(each) === speedText)?.[0];
  if (!isReplica || level === undefined || speed === undefined) return undefined;
  const fields = new URLSearchParams(flags.join("&"));
  const typed = Object.fromEntries([...fields].filter(([name]) => name === "key" || name === "value"));
  return { through, level, speed, isPlaying: fields.has("play"), showsHint: fields.has("hint"), ...typed };
}
