// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import type { Vmdef } from "../../lib/model/vm.ts";
import { LabCluster } from "../../tests/lab/support/lab_cluster.ts";
import type { LabDaemon } from "../../tests/lab/support/lab_daemon.ts";
import { TestLab } from "../../tests/lab/support/test_lab.ts";
import { PREVIOUS_RELEASE, versionBefore } from "../../tests/long/support/version_before.ts";
import { disk, SMALL_VMDEF } from "../../tests/support/vmdef_examples.ts";
import { EXECUTABLE } from "../executable.ts";
import type { Bench } from "./row.ts";
import { isBuilt } from "./support/executable.ts";
import { inTurns, localJobs, type TimedJobs } from "./support/turns.ts";

const ROUNDS = 41;
/** No slower, but for the noise of the median. */
const MOST = 1.1;
const THIN = { man: DiskManagement.managed, prov: DiskProvisioning.thin, size: 1_024 };

/** Creates, updates and deletes VMs by the API, in turns with the previous release on a host of its own. */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0 || !await isBuilt()) {
    skip("changes of definitions", "it needs root, and deno task build first");
    return [];
  }
  await using held = new AsyncDisposableStack();
  const jobsOf = async (executable: string): Promise<TimedJobs> => {
    const lab = held.use(await TestLab.up({ hosts: 1 }));
    return changesOn(held.use(await LabCluster.start(lab, { executable })).daemon(1));
  };
  const before = await jobsOf(await versionBefore());
  const rows = await inTurns(ROUNDS, await jobsOf(EXECUTABLE), PREVIOUS_RELEASE.version, before);
  return rows.map((row) => ({ ...row, target: `≤ ${MOST} ×`, ok: (row.ratio ?? NaN) <= MOST }));
};
export default bench;

function changesOn(daemon: LabDaemon): TimedJobs {
  let uuid = "";
  const defined = (round: number): Vmdef => ({
    ...SMALL_VMDEF,
    name: `vm${round}`,
    osdisk: disk(`/vms/ds/vm${round}.qcow2`, THIN),
  });
  const send = async (method: string, path: string, body: object): Promise<string> => {
    const headers = { "content-type": "application/json" };
    const response = await daemon.fetch(path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (!response.ok) throw new Error(`${method} ${path}: ${text}`);
    return text;
  };
  return localJobs({
    "create a VM": async (round) => uuid = JSON.parse(await send("POST", "/vms", { vmdef: defined(round) })),
    "update its memory": (round) =>
      send("PUT", `/vms/${uuid}`, { vmdef: { ...defined(round), memory: { total: 256, hp: false } } }),
    "delete it with its disk": () => send("DELETE", `/vms/${uuid}`, { deletestorage: true }),
  });
}
