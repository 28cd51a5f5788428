/** The entry `quartet-kv/testing` of the package: clusters for the tests of applications. @module */
export { RequestFailedError, SimCluster, type SimClusterOptions } from "../sim/sim_cluster.ts";
export { RealCluster, type RealClusterOptions } from "./real_cluster.ts";
