// SPDX-License-Identifier: GPL-2.0-or-later
/** The provider against a real hypervisor. OpenTofu is not in Debian 12, so only the long tests have it. */
import assert from "node:assert/strict";
import { PROVIDER_BLOCK } from "../../../../lib/features/opentofu/cli/connection.ts";
import { localIdentity } from "../../../../lib/features/opentofu/cli/protocol/certificate.ts";
import { fromFields } from "../../../../lib/features/opentofu/cli/schema/fields.ts";
import { startProvider, type, values, vmResource } from "../../../support/provider_client.ts";
import { TempDir } from "../../../support/temp_dir.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("the provider starts a guest, finds that virsh has stopped it, and deletes it", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  await using home = await TempDir.create();
  const { endpoint } = cluster.daemon(1);
  await using provider = await startProvider(home.path, endpoint, await localIdentity(Date.now()));
  await provider.call("ConfigureProvider", { config: values.encode(fromFields(PROVIDER_BLOCK, {})) });
  const { config, stateIn, apply } = vmResource(provider);
  const virsh = async (...args: string[]) => (await cluster.host(1).exec(["virsh", ...args])).trim();

  const created = await apply(null, config({ state: "running", cpus: { model: "maximum" } }));
  const uuid = String(created?.uuid);
  assert.equal(await virsh("domstate", uuid), "running");

  await virsh("destroy", uuid);
  await cluster.settled();
  const refreshed = stateIn(await provider.call("ReadResource", { type, state: values.encode(created) }));
  assert.match(String(refreshed?.drift), /running/);

  assert.equal(await apply(refreshed, null), null);
  assert.equal(await virsh("list", "--all", "--uuid"), "");
});
