/** Short stories of an operator, which must end well. `harness/stories/steps.ts` explains the steps. @module */
import { story } from "../../harness/stories/story.ts";

// deno-fmt-ignore
story("A restore from copies of three ages continues a strong keyspace from the copy that has it", [
  "snapshot r1", "create", "write", "snapshot r2", "replication 1", "wait", "snapshot r3",
  "put back all", "start r3 r1 --restore", "start r2 --restore", "write",
], { keyspaces: { shelf: 3 } });

// deno-fmt-ignore
story("An old copy that hears of a drop before it is noticed does not vote when the keyspace returns", [
  "write", "wait", "snapshot r3", "kill r2", "write", "wait", "drop", "put back r3", "start r2",
  "kill r1", "start r3", "start r1", "kill r1", "create", "write",
]);

// deno-fmt-ignore
story("There is a way out if two old copies return without --restore after a restore of all", [
  "write", "snapshot all", "put back all", "start all --restore", "write", "wait",
  "put back r2 r3", "start r2 r3", "wait", "write",
]);

// deno-fmt-ignore
story("The cluster goes on if old copies of all remaining members return after a removal", [
  "write", "snapshot all", "wait", "write", "wait", "remove r1", "write",
  "put back r2 r3", "start r2 r3", "write",
]);

// deno-fmt-ignore
story("The advice keeps the keys of an old copy if they have no other replica", [
  "setting tombstone_grace_ms 1000", "write", "snapshot all", "delete", "delete", "delete", "wait", "wait",
  "put back r1", "start r1",
], { keyspaces: { shelf: 3, ledger: 3, items: 1 } });

// deno-fmt-ignore
story("A strong keyspace that is created after a purge gets a leader, although an old copy has returned", [
  "write", "snapshot all", "write", "wait", "purge", "put back r1", "start r1", "create",
]);

// deno-fmt-ignore
story("The advice ends if an old copy returns with a keyspace that has moved away and was dropped", [
  "write", "snapshot r3", "replication 1", "wait", "drop", "put back r3", "start r3",
]);

// deno-fmt-ignore
story("The advice helps if two old copies undo a move, and the keyspace is then dropped", [
  "write", "snapshot all", "wait", "write", "wait", "replication 1", "write", "wait",
  "put back r2 r3", "start r2 r3", "write", "drop",
]);

// deno-fmt-ignore
story("The advice uses the copy of a former replica if the last one is wiped at the end of a move", [
  "write", "begin replication 1", "reach configuration 4", "wipe r1", "start r1",
]);

// deno-fmt-ignore
story("The advice uses an old copy of a keyspace that has moved away if the last replica is then wiped", [
  "setting tombstone_grace_ms 1000", "write", "snapshot r3", "delete", "wait", "replication 1", "wait", "wait",
  "put back r3", "start r3", "wipe r1", "start r1",
]);

// deno-fmt-ignore
story("The advice may keep a copy whose only write that a restore gave up is a delete", [
  "write", "wait", "snapshot r2 r3", "delete", "wait", "snapshot r1", "put back all", "wipe r1",
  "start all --restore", "write", "wait", "snapshot r2 r3", "put back all", "start all --restore",
]);

// deno-fmt-ignore
story("A copy of which a restore has left out only an election does not displace later writes", [
  "write", "wait", "snapshot r2 r3", "kill all", "start all", "wait", "snapshot r1", "put back all", "wipe r1",
  "start all --restore", "write", "wait", "snapshot r2 r3", "put back all", "start all --restore",
]);
