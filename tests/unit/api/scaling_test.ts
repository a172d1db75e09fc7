// SPDX-License-Identifier: GPL-2.0-or-later
/** No change may open more files of a host with 10 n VMs than of one with n. */
import assert from "node:assert/strict";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };
import { addAbsentHosts } from "../../support/absent_hosts.ts";
import { DRIVER_CASES, fieldAt } from "../../support/cli_documents.ts";
import { runInProcess } from "../../support/cli_in_process.ts";
import { SecuredDaemon } from "../../support/secured_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { tracedDuring, tracingOpens } from "../../support/traced.ts";

/** Not counted: they need QEMU, sanlock or a second host, or change no VM. */
const UNCOUNTED = `
VmImport VmInterrupt VmRescan VmMigrate VmMigrateAbort VmGuestPassword VmGuestKeys VmGuestTrim VmGuestTime
HostRemove OperationCancel StorageAdd StorageForget StorageAssign StorageUnassign StorageFence StorageWipe
StorageAddLun StorageDeleteVolume IscsiDiscover StorageCheck PoolStep PlacementRank PlacementPlan
PlacementRebalancing ClusterSurvey HostDrain HostResume CatalogueSet VmDump HostMappingSet HostMappingDelete
NotifyAdd NotifyDelete NotifyTest
IscsiLogin IscsiRescan IscsiLogout LeaseBreak HaEnable HaDisable HaEvict TrashEmptyAll LogLevelSet
TokenRevoke SessionBegin SessionEnd OidcSet OidcRemove SecretSet SecretDelete SecretSetCloudInit
SecretKeyAdd HostConfirmDead FenceDeviceSet FenceDeviceRemove FenceDeviceTest ClusterStates HostInvite
HostJoin GossipKeyReplace HostCertificatesRenew AuthorityReplace AuthoritiesAdopt HostSecure MigrationCheck
MigrationResume MigrationDiscard MigrationCopies
UploadPut UploadDelete
BackupTargetAdd BackupTargetSet BackupTargetRemove BackupTargetCheck BackupUpload BackupFetch
OffsiteBackupDelete BackupJobSet BackupJobRun BackupJobDelete BackupTest
`.trim().split(/\s+/);

const LINES = [
  ...DRIVER_CASES.filter(({ line, checks }) =>
    /^(vm|snapshot|backup|trash|image|preset|token|ha|host set|storage|operation wait) /.test(line) &&
    !/^backup (job|target) /.test(line) &&
    !/--dry-run| (list|get|edit|download) |\$mirror/.test(`${line} `) && !checks.startsWith("exit=")
  ).map(({ line }) => line),
  "vm delete late --yes",
  "vm create --name given --memory 64MiB --disk path=/vms/ds/late.raw --net network=default,mac=52:54:00:00:00:01",
];

Deno.test("changing routes do not scan the VMs of other hosts", async () => {
  await using dir = await TempDir.create();
  const log = dir.at("strace");
  let hosts: readonly string[] = [];
  await using daemon = await SecuredDaemon.start({
    under: tracingOpens(log),
    prepare: async (root, authority) => void (hosts = await addAbsentHosts(root, [2, 20], authority)),
  });
  const env = { VIRTX_API_SERVER: `unix:${daemon.socket}`, HOME: dir.path };
  const values: Record<string, unknown> = {
    dir: dir.path,
    host: (await daemon.daemon.line("monitoring")).host,
  };
  const virtx = async (line: string): Promise<Record<string, string>[]> => {
    const filled = line.replace(/\$(\w+)/g, (_, key) => String(values[key]));
    const { code, stdout, stderr } = await runInProcess(`${filled} -o json`, { env });
    assert.equal(code, 0, `${line}: ${stderr}`);
    const document = JSON.parse(stdout);
    for (const key of ["operation", "backup"]) values[key] = fieldAt(document, `0.${key}`) ?? values[key];
    return document;
  };
  const scanning: string[] = [];
  for (const line of LINES) {
    const opened = (await tracedDuring(log, () => virtx(line))).filter((call) => /\.(xml|qcow2)"/.test(call));
    const [few = 0, many = 0] = hosts.map((host) => opened.filter((call) => call.includes(host)).length);
    if (many > few) scanning.push(`${line}: ${few} and ${many} opens`);
  }
  assert.deepEqual(scanning, []);
  assert.ok((await Deno.readTextFile(log)).includes(`/index/${hosts[1]}"`), "no search was traced");

  const counted = (await virtx("audit --limit 1000")).map(({ operation }) => operation);
  const changing = Object.values(openapi.paths).flatMap((path) => Object.entries(path))
    .filter(([method]) => method !== "get").map(([, { operationId }]) => operationId);
  const lacking = changing.filter((id) => !counted.includes(id) && !UNCOUNTED.includes(id));
  assert.equal(lacking.join(" "), "", `routes without a case: ${lacking.join(" ")}`);
});
