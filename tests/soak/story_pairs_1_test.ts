/** The first half of all pairs of an operator's steps. @module */
import { testPairs } from "../harness/stories/pairs.ts";

testPairs(0);
