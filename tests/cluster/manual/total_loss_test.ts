/** Loses all disks of a cluster with TLS, and follows the manual. @module */
import { assertEquals, assertNotMatch } from "@std/assert";
import { writeModules } from "../../../scripts/package/modules.ts";
import { manualPage } from "../../../src/manual/manual.ts";
import { unless, whyNoProgram } from "../../harness/abilities.ts";
import { LoneMachine } from "../../harness/lone_machine.ts";
import { ManualSite } from "../../harness/manual_site.ts";
import { whyNoNamespaces } from "../../harness/namespaces.ts";

const IDS = ["r1", "r2", "r3"];

const ON_NODE = `import { connect } from "./package/lib/client.mjs";
const kv = await connect({ addresses: "10.0.0.1:7411", keyspace: "ledger", token: process.argv[2] });
console.log(await kv.increment("visits"));
kv.close();`;

const ON_PYTHON = `import sys
from quartet import Client
with Client("https://10.0.0.2:8411", keyspace="ledger", token=sys.argv[1], ca_file="quartet.pem") as kv:
    print(kv.increment("visits"))`;

/** Installs the cluster file of a directory, and starts all replicas with it. */
async function start(site: ManualSite, directory: string): Promise<void> {
  await site.shell(`install -D -m 600 ${directory}/cluster.toml /etc/quartet/cluster.toml`);
  await site.shell(`install -d -m 700 ${IDS.map((id) => `/var/lib/quartet/${id}`).join(" ")}`);
  await Promise.all(IDS.map((id) => site.start(id)));
  await site.shell(`cd ${directory}; quartet client wait up --timeout 1m`);
}

Deno.test(
  unless(
    await whyNoNamespaces() ?? await whyNoProgram("node", "python3", "curl"),
    "After a total loss, programs go on with their tokens, also with those from before a new secret",
  ),
  async () => {
    await using machine = await LoneMachine.make();
    const site = new ManualSite(machine);
    await site.prepare();
    await writeModules(machine.folder("package"));
    await site.shell("install -D quartet /usr/local/bin/quartet");
    site.write("app.mjs", ON_NODE);
    site.write("app.py", ON_PYTHON);
    await site.shell("quartet help quartet.py > quartet.py; quartet client init 10.0.0.1 10.0.0.2 10.0.0.3");
    await start(site, ".");
    await site.shell(
      "quartet client certificate > quartet.pem; quartet client token create old --write ledger > old",
    );

    await site.shell("umask 077; quartet client secret > lab.secret");
    await site.shell(`sed -i "s/^secret = .*/secret = \\"$(cat lab.secret)\\"/" cluster.toml`);
    await site.stop(...IDS);
    await start(site, ".");
    await site.shell("quartet client token create recent --write ledger > recent");
    const programs =
      'for token in old recent; do node app.mjs "$(cat $token)"; python3 app.py "$(cat $token)"; done';
    assertEquals(await site.shell(programs), "1\n2\n3\n4\n");
    await site.shell("quartet client backup lab.ndjson.gz");

    await site.loseDisks(...IDS);
    await site.shell("rm cluster.toml /etc/quartet/cluster.toml; mkdir new");
    const [section] = /^### All disks are lost[^]*?^###/m.exec(manualPage("troubleshooting")!)!;
    const [init, restore] = section.match(/^quartet .*/gm)!;
    assertNotMatch(await site.shell(`cd new; ${init} 2>&1`), /warning/);
    await start(site, "new");
    // A saved certificate works again even without the tokens.
    await site.shell(`cd new; ${restore}`);
    await site.shell(
      "curl --fail --retry 5 --retry-all-errors --cacert quartet.pem https://10.0.0.1:8411/healthz",
    );
    await site.shell(`cd new; ${restore} --yes`);
    assertEquals(await site.shell(programs), "5\n6\n7\n8\n");
    await site.stop(...IDS);
  },
);
