/** The end of one member's Raft log, which `inspect` returns with `log`. Wire format: only append. @module */
import { count, list, oneOf, record, text, type TypeOf, word } from "./shape.ts";
import { ROLES } from "./status.ts";

/** The number of entries that a member reports. */
export const LOG_END_COUNT = 7;

export const LOG_END = record({
  role: oneOf(ROLES),
  term: count(),
  "vote?": word(),
  commit: count(),
  last: count(),
  entries: list(record({
    index: count(),
    term: count(),
    op: word(),
    about: text("the rest of the command, for people; long keys and values are cut"),
    "value?": text("the beginning of the value of a single put"),
  })),
});

export type LogEnd = TypeOf<typeof LOG_END>;
export type ShownEntry = LogEnd["entries"][number];
