/** Histories that are not linearizable, each in one way. @module */
import type { WrongCase } from "./wrong_case.ts";

/** The histories, each with its violation. */
export const WRONG_REGISTERS: readonly WrongCase[] = [
  {
    what: "a get returns a value that another put had replaced",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c2 put y=q 1-9", "c1 put x=b 3-4", "c2 get x=a 10-11", "c1 get x=b 12-13"],
    right: { 3: "c2 get x=b 10-11" },
    sentence:
      /^client 2 got x = a at 10\.0–11\.0 ms, although before that, client 1 put x = b at 3\.0–4\.0 ms, after client 1 put x = a at 1\.0–2\.0 ms$/,
    guilty: [0, 2, 3],
  },
  {
    what: "a get sees the new value, and a later one the old",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c1 put x=b 3-20", "c2 get x=b 4-5", "c3 get x=a 6-7"],
    right: { 3: "c3 get x=b 6-7" },
    sentence:
      /^client 2 got x = b at 4\.0–5\.0 ms, and client 3 got x = a at 6\.0–7\.0 ms, so the later get returned the older value: /,
    guilty: [0, 1, 2, 3],
  },
  {
    what: "a get misses a put that had ended",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c2 get x 3-4"],
    right: { 1: "c2 get x=a 3-4" },
    sentence:
      /^client 2 got x = nothing at 3\.0–4\.0 ms, although before that, client 1 put x = a at 1\.0–2\.0 ms$/,
    guilty: [0, 1],
  },
  {
    what: "a get returns a value that was never put",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c2 get x=b 3-4"],
    right: { 1: "c2 get x=a 3-4" },
    sentence: /^client 2 got x = b at 3\.0–4\.0 ms, but no client had put b$/,
    guilty: [1],
  },
  {
    what: "a get returns a value that is put only later",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c2 get x=a 1-2", "c1 put x=a 3-4"],
    right: { 0: "c2 get x=a 1-3" },
    sentence:
      /^client 2 got x = a at 1\.0–2\.0 ms, but this value was written only later: client 1 put x = a/,
    guilty: [0, 1],
  },
  {
    what: "a deleted value comes back",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c1 delete x 3-4", "c2 get x=a 5-6"],
    right: { 2: "c2 get x 5-6" },
    sentence:
      /^client 2 got x = a .*, although before that, client 1 deleted x at 3\.0–4\.0 ms, after client 1 put x = a/,
    guilty: [0, 1, 2],
  },
  {
    what: "two readers see two concurrent puts in opposite orders",
    model: "linearizable",
    judge: "linearizability",
    lines: [
      "c1 put x=a 1-9",
      "c2 put x=b 1-9",
      "c3 get x=a 10-11",
      "c4 get x=b 12-13",
      "c5 get x=b 14-15",
    ],
    right: { 2: "c3 get x=b 10-11" },
    sentence: /^client 3 got x = a .*, and client \d got x = b .* disagree on which write came last/,
    guilty: [0, 1, 2, 4],
  },
  {
    what: "two conflicting compare-and-sets both succeed",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 cas x=>a 1-5", "c2 cas x=>b 2-6"],
    right: { 1: "c2 cas x=>b 2-6 fail:conflict" },
    sentence: /^client 2 set x from nothing to b at 2\.0–6\.0 ms, .*client 1 set x from nothing to a/,
    guilty: [0, 1],
  },
  {
    what: "a compare-and-set fails although the value is the expected one",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c2 cas x=a>b 3-4 fail:conflict"],
    right: { 1: "c2 cas x=c>b 3-4 fail:conflict" },
    sentence:
      /^client 2 tried to set x from a to b at 3\.0–4\.0 ms, which failed \(conflict\), but no order of the other operations/,
    guilty: [0, 1],
  },
  {
    what: "a compare-and-set succeeds with a value that was replaced",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c1 put x=c 3-4", "c2 cas x=a>b 5-6"],
    right: { 2: "c2 cas x=c>b 5-6" },
    sentence: /^client 2 set x from a to b .*, although before that, client 1 put x = c/,
    guilty: [0, 1, 2],
  },
  {
    what: "an unknown put takes effect and is undone",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c1 put x=b 3-9 info:timeout", "c2 get x=b 10-11", "c2 get x=a 12-13"],
    right: { 2: "c2 get x=a 10-11" },
    sentence:
      /^client 2 got x = b at 10.*client 2 got x = a at 12.*client 1 tried to put x = b from 3\.0 ms on, with unknown outcome \(timeout\)/,
    guilty: [0, 1, 2, 3],
  },
  {
    what: "a compare-and-set succeeds with a value that an unknown one had replaced",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2", "c1 cas x=a>b 3-9 info", "c2 get x=b 10-11", "c3 cas x=a>c 12-13"],
    right: { 3: "c3 cas x=b>c 12-13" },
    sentence: /^client 3 set x from a to c .* no order of the other operations/,
    guilty: [0, 1, 2, 3],
  },
  {
    what: "a get returns a value whose put failed",
    model: "linearizable",
    judge: "linearizability",
    lines: ["c1 put x=a 1-2 fail:unavailable", "c2 get x=a 3-4", "c2 get x=a 5-6"],
    right: { 0: "c1 put x=a 1-2 info:timeout" },
    sentence: /^client 2 got x = a .*, but no client had put a$/,
    guilty: [1],
  },
];
