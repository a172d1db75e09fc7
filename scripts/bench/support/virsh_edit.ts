// SPDX-License-Identifier: GPL-2.0-or-later
import type { LabCluster } from "../../../tests/lab/support/lab_cluster.ts";
import { until } from "../../lab/until.ts";

/** The seconds until an edit by virsh that causes no event is in the registry. */
export async function editNoticedS(cluster: LabCluster): Promise<number> {
  const host = cluster.host(1);
  const [vm = ""] = (await host.exec(["virsh", "list", "--all", "--uuid"])).split(/\s/);
  await host.exec([
    "virsh",
    "attach-disk",
    vm,
    "/vms/ds/extra.raw",
    "vdx",
    "--sourcetype",
    "file",
    "--config",
  ]);
  const began = performance.now();
  const search = ["grep", "-rq", `--include=${vm}.xml`, "extra.raw", "/vms"];
  await until("the edit", async () => (await host.run(search)).code === 0 || undefined, 60_000, 1_000);
  return (performance.now() - began) / 1_000;
}
