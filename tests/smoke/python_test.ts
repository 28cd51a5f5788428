/** Runs the examples of the manual's page "Python". @module */
import { requiredInCi, whyNoProgram } from "../harness/abilities.ts";
import { clusterTest } from "../harness/processes.ts";
import { helloWithFragments, installClient, keyspacesWith, runExample, urlsOf } from "../harness/python.ts";
import { PATIENT } from "../harness/cluster_file.ts";

clusterTest(
  requiredInCi(await whyNoProgram("python3"), "The Python examples work, although the first address is dead"),
  { inProcess: true, replicas: 1, http: true, keyspaces: keyspacesWith(1), settings: PATIENT },
  async (cluster) => {
    const urls = ["http://127.0.0.1:1", ...urlsOf(cluster)];
    await runExample(helloWithFragments(), urls, await installClient(cluster));
  },
);
