// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { EXPORTS, startLabNas } from "../../support/lab_nas.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

/** All that a pool can leave on a host. */
const TRACES = `grep -o ' /vms/ds/[^ ]*' /proc/mounts; ls /vms/ds /vms/.virtxd/pools
  ls /etc/systemd/system | grep vms-ds; virtx storage list -o 'template={path}'; true`;

Deno.test("storage add mounts a NAS on all hosts or on none, and storage forget unmounts it", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const one = await CliHost.set(cluster, 1);
  const two = await CliHost.set(cluster, 2);
  using nas = await startLabNas([one.host, two.host], ["/safe", "/other"]);
  await one.must("mkdir -p /vms/.virtxd/pools");
  const traces = (): Promise<readonly string[]> => Promise.all([one.must(TRACES), two.must(TRACES)]);
  const mountedOn = async (path: string): Promise<readonly boolean[]> =>
    await Promise.all([one, two].map(async (host) => (await host.sh(`mountpoint -q ${path}`)).code === 0));
  const refuses = async (line: string, why: RegExp): Promise<void> => {
    const before = await traces();
    const { code, stderr } = await one.sh(`virtx ${line}`);
    assert.notEqual(code, 0, line);
    assert.match(stderr.replaceAll(/\s+/g, " "), why);
    assert.deepEqual(await traces(), before, line);
  };
  const clean = await traces();

  await step("a failure names its cause, and leaves nothing behind", async () => {
    await refuses(`storage add ${two.host.address}:/safe`, /refuses connections to port 2049/);
    await refuses(`storage add ${nas.address}:/typo`, /does not export \/typo to \d/);
    await one.must(`touch ${EXPORTS}/safe.deny-virt2`);
    await refuses(`storage add ${nas.address}:/safe`, /on virt2: .* does not export \/safe/);
    await one.must(`rm ${EXPORTS}/safe.deny-virt2`);
  });

  await step("a pool that fails its check is unmounted again", async () => {
    await two.must(`mount -t tmpfs apart ${EXPORTS}/other`);
    await refuses(`storage add ${nas.address}:/other`, /not the same storage/);
    await two.must(`umount ${EXPORTS}/other`);
  });

  await step("a directory with files, a link and an entry of fstab are not mounted over", async () => {
    await one.must("mkdir /vms/ds/full && touch /vms/ds/full/disk && ln -s /tmp /vms/ds/link");
    await two.must("echo 'filer:/x /vms/ds/listed nfs noauto 0 0' >>/etc/fstab");
    await refuses(`storage add ${nas.address}:/safe --name full`, /not an empty directory/);
    await refuses(`storage add ${nas.address}:/safe --name link`, /not an empty directory/);
    await refuses(`storage add ${nas.address}:/safe --name listed`, /on virt2: .*\/etc\/fstab/);
    await one.must("rm -r /vms/ds/full /vms/ds/link");
  });

  await step("a pool of one host is healthy, whichever host is asked", async () => {
    await one.must(`virtx storage add ${nas.address}:/safe --host virt2 --backups-only`);
    assert.deepEqual(await mountedOn("/vms/ds/safe"), [false, true]);
    assert.match(await one.must("virtx storage list"), /safe +ok/);
    assert.doesNotMatch(await one.must("virtx storage check safe"), /virt1/);
    await refuses(`storage add ${nas.address}:/safe --host virt1`, /pool of other hosts/);
  });

  await step("a repeated command adds the other hosts, but no other export", async () => {
    await one.must(`virtx storage add nfs://${nas.address}/safe/`);
    assert.deepEqual(await mountedOn("/vms/ds/safe"), [true, true]);
    assert.match(await two.must("virtx storage check safe"), /virt1[^]*virt2/);
    await refuses(`storage add ${nas.address}:/other --name safe`, /safe is .*:\/safe; choose another name/);
  });

  await step(
    "backups, jobs and schedules go to the pool for backups, and files need not name it",
    async () => {
      const file =
        "name: web\\nmemory: 64MiB\\ndisks: [{ size: 1MiB }]\\ncustom: { virtx.backup-every: 1d }\\n" +
        "---\\nkind: backup-job\\nname: leap\\nselector: all\\nschedule: 0 0 29 2 *\\n";
      await one.must(`printf '%b' '${file}' > web.yaml && virtx apply web.yaml --yes`);
      await one.must("virtx apply web.yaml --dry-run"); // it exits with 2 for a difference
      assert.match(await one.must("virtx vm export web"), /virtx.backup-pool: .?\/vms\/ds\/safe/);
      assert.match(await one.must("virtx backup job list"), /leap .*\/vms\/ds\/safe/);
      await one.must("virtx backup job delete leap && virtx vm update web --backup-every none");
      await one.shows("virtx vm backup web", /backup \S+, .* in \/vms\/ds\/safe/);
      await one.must("virtx vm delete web --storage --now --yes && rm -r /vms/ds/safe/.virtxd/backups");
    },
  );

  await step("a mount that is missing comes back", async () => {
    await two.must("umount /vms/ds/safe");
    await two.shows("mountpoint /vms/ds/safe", /is a mountpoint/);
  });

  await step("storage forget removes our mounts, and keeps the files", async () => {
    await one.must("echo kept >/vms/ds/safe/file && virtx storage forget safe");
    assert.deepEqual(await traces(), clean);
    assert.equal(await one.must(`cat ${EXPORTS}/safe/file`), "kept\n");
  });

  await step("storage forget leaves an administrator's mount alone", async () => {
    await one.must(`virtx storage add ${nas.address}:/other --host virt1`);
    await two.must(`mount --bind ${EXPORTS}/other /vms/ds/other`);
    await two.shows("virtx storage get other", /virt2 +ok/);
    await refuses("storage forget other", /it is mounted on virt2; unmount it there/);
  });
});
