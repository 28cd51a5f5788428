/** Tests of the workloads that have their own checks: they find planted bugs in a range of seeds. @module */
import { assert } from "@std/assert";
import { PlantedCopy } from "../../scripts/planted/planted_copy.ts";
import { lookWithOperator, PLANTED_SEEDS_MAX } from "../../scripts/planted/search.ts";
import type { runTransfers } from "../harness/transfers.ts";

for (const bug of ["append_before_stored", "apply_twice", "wiped_votes"] as const) {
  Deno.test(`The reckless operator finds the planted bug ${bug}`, async () => {
    assert(await lookWithOperator(bug), `${bug} escaped ${PLANTED_SEEDS_MAX} seeds`);
  });
}

for (const bug of ["check_one_condition", "repeat_transaction"] as const) {
  Deno.test(`Transfers find the planted bug ${bug}`, async () => {
    await using copy = await PlantedCopy.make([bug]);
    const planted = await copy.import<{ readonly runTransfers: typeof runTransfers }>(
      "tests/harness/transfers.ts",
    );
    let seed = 0;
    while ((await planted.runTransfers(seed)).complaints.length === 0) {
      assert(++seed < PLANTED_SEEDS_MAX, `${bug} escaped ${PLANTED_SEEDS_MAX} seeds`);
    }
  });
}
