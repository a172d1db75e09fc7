// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VM_CREATE_EXAMPLE } from "../../lib/api/schema/vm_example.ts";
import { run } from "../../scripts/command.ts";
import { ALL_PARTS } from "../support/all_parts.ts";
import { ApiCluster } from "../support/api_cluster.ts";
import { TempDir } from "../support/temp_dir.ts";
import { GENERATORS, runIn } from "../long/support/client_generators.ts";

async function has(tool: string): Promise<boolean> {
  return (await run(["sh", "-c", 'command -v "$0"', tool])).code === 0;
}

for (const { name, tools, make } of GENERATORS) {
  const found = await Promise.all(tools.map(has));
  const missing = tools.filter((_, at) => !found[at]);
  const why = missing.length === 0 ? "" : ` (left out: this machine lacks ${missing.join(", ")})`;
  Deno.test(
    `a client in ${name} compiles, creates a VM and reads it${why}`,
    { ignore: why !== "" },
    async () => {
      await using directory = await TempDir.create();
      const workshop = { directory: directory.path, document: directory.at("openapi.json") };
      await using whole = await ApiCluster.start(1, ALL_PARTS);
      const document = await (await whole.host(0).send("GET", "/openapi.json")).json();
      // The host then is a later version, whose answers have a field that the client does not know.
      delete document.components.schemas.Vmdef.properties.genid;
      await Deno.writeTextFile(workshop.document, JSON.stringify(document));
      await Deno.writeTextFile(directory.at("create.json"), JSON.stringify(VM_CREATE_EXAMPLE));
      const program = await make(workshop);
      await using cluster = await ApiCluster.start(1);
      assert.equal(await runIn(workshop, program, { API: cluster.host(0).url }), "web1 2048\n");
    },
  );
}
