/** The rules that keep an operator from losing data, each taken out. @module */
import type { Bug, SourceChange } from "./bug.ts";

function without(change: SourceChange, testName: string): Bug {
  return { changes: [change], test: "tests/sim/operator/operator_test.ts", testName };
}

/** The planted bugs, by name. */
export const OPERATOR_BUGS = {
  /** A directory founds a Raft group by its own file. */
  founded_by_file: without(
    {
      file: "replica/strong/joining.ts",
      find: "if (!this.#options.directory.knowsPlacement) return;",
      put: "",
    },
    "founds no group",
  ),
  /** A directory that has missed a purge keeps the data under its name. */
  purge_forgotten: without(
    {
      file: "placement/key_kinds.ts",
      find: "agreement.number === 0) return {};",
      put: "agreement.number >= 0) return {};",
    },
    "purged keys",
  ),
  /** A former replica deletes its keys because the configuration says so. */
  deleted_unconfirmed: without(
    {
      file: "replica/configuration/disposal.ts",
      find: "this.#isConfirmed ? undefined : newOffers()",
      put: "undefined",
    },
    "hands over what restored copies lack",
  ),
  /** A flag that accepts a loss acts at every start. */
  consent_repeated: without(
    { file: "start/consent.ts", find: "earlier.includes(flag)", put: "flag === null" },
    "--rebuild that stays",
  ),
  /** A restored directory keeps its epoch. */
  restored_as_itself: without(
    { file: "storage/identity.ts", find: "isNew || isRestored)", put: "isNew)" },
    "from before a restore",
  ),
} satisfies Record<string, Bug>;
