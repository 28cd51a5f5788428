/** Runs the examples of the manual's page "Python". @module */
import { PATIENT } from "../../src/testing/cluster_toml.ts";
import { requiredInCi, whyNoProgram } from "../harness/abilities.ts";
import { clusterTest } from "../harness/processes.ts";
import { installClient, keyspacesWith, pythonExamples, runExample, urlsOf } from "../harness/python.ts";

clusterTest(
  requiredInCi(await whyNoProgram("python3"), "The Python examples work, although the first address is dead"),
  { inProcess: true, replicas: 1, http: true, keyspaces: keyspacesWith(1), settings: PATIENT },
  async (cluster) => {
    const [first, ...fragments] = pythonExamples().filter((code) => !code.startsWith("# secure.py"));
    const program = first + fragments.join("").replaceAll(/^(?=.)/gm, "    ");
    await runExample(program, ["http://127.0.0.1:1", ...urlsOf(cluster)], await installClient(cluster));
  },
);
