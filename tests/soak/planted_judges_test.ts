/** Tests of the generators and judges of the simulator: they find planted bugs in a range of seeds. @module */
import { assert } from "@std/assert";
import { SEARCHED_BUGS } from "../../scripts/planted/bugs.ts";
import { hasEscaped, lookForPlanted, PLANTED_SEEDS_MAX } from "../../scripts/planted/search.ts";

for (const bug of SEARCHED_BUGS) {
  Deno.test(`A judge finds the planted bug ${bug}`, async () => {
    assert(!hasEscaped(await lookForPlanted(bug, [0])), `${bug} escaped ${PLANTED_SEEDS_MAX} seeds`);
  });
}
