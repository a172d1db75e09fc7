// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Browser, signIn } from "../../../lab/support/browser.ts";
import { PageJobs } from "../../../lab/support/page_jobs.ts";
import { ProblemButtons } from "../../../lab/support/problem_buttons.ts";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { pairVault } from "../../../lab/support/vault_sites.ts";
import { sampleOf } from "../../../support/walk_length.ts";

const CREATE = "virtx vm create -q --cpu-model maximum --memory 32MiB";
const DAY_MS = 86_400_000;

Deno.test("the button of each problem of replicas and vaults ends it", async (t) => {
  await using sites = await TwoSites.up();
  await using browser = await Browser.start();
  const open = async (n: number) => {
    const body = { name: "ann", role: "admin", expires: Date.now() + 30 * DAY_MS };
    const { token } = await sites.hosts.daemon(n).json<{ token: string }>("POST", "/tokens", body);
    const page = await (await browser.person(`https://${sites.desk(n).host.address}:8080`)).newPage();
    await page.goto("/");
    await signIn(page, token);
    return new ProblemButtons(new PageJobs(t, browser, page), () => sites.hosts.daemon(n));
  };
  const atA = await open(1);
  const atB = await open(2);
  const a = sites.desk(1);
  const b = sites.desk(2);
  /** Replicates a new VM that is off, and returns its UUID. */
  const replicated = async (name: string): Promise<string> => {
    const uuid = await a.must(`${CREATE} ${name} --disk path=/vms/ds/${name}.qcow2,size=4MiB`);
    await a.must(`qemu-io -c 'write -q -P 7 0 2M' /vms/ds/${name}.qcow2 &&
      virtx vm replicate ${name} --to b --every 1d`);
    await sites.until(1, name, ({ synced }) => synced > 0);
    return uuid.trim();
  };

  const jobs = [
    () => atA.ui.job("a replica that has differed is verified", "/ui/", async () => {
      const uuid = await replicated("web");
      await b.must(
        `qemu-io -c 'write -P 1 1M 512' $(find /vms/ds/.virtxd/replicas/${uuid} -name '*.qcow2' | head -1)`,
      );
      await a.sh("virtx replica verify web");
      await atA.mends("replica_differs", "Verify replica");
    }),
    () => atA.ui.job("a twin of a VM at the other site is killed", "/ui/", async () => {
      const uuid = await replicated("blog");
      await a.must("virtx vm switchover blog --yes");
      const xml = `<domain type='qemu'><name>twin</name><uuid>${uuid}</uuid><memory unit='MiB'>64</memory>
      <os><type>hvm</type></os></domain>`;
      await a.must(`virtx replica delete ${uuid} --yes && echo "${xml}" > twin.xml && virsh create twin.xml`);
      await atA.mends("vm_at_both_sites", "Kill");
    }),
    () => atA.ui.job("a VM that a selector cannot replicate is left out", "/ui/", async () => {
      await a.must(`set -e; virtx vm replicate -l tier=gold --to b --every 2d
      ${CREATE} raw --tag tier=gold --disk /vms/ds/raw.raw,size=1MiB`);
      await atA.listed("replica_missing", /virtx vm replicate -l custom.tier=gold --to b --exclude raw$/);
      await atA.mends("replica_missing", "> Leave it out");
      assert.match(await a.must("virtx remote list -o json"), /172800/, "the selector keeps its interval");
    }),
    () => atB.ui.job("a replica that its source has deleted is dropped or recovered", "/ui/", async () => {
      await b.must("virtx remote update a --trash 3d");
      await replicated("db");
      await a.must("virtx replica delete db --yes");
      await atB.mends("replica_discarded", "> End replication");
      await replicated("wiki");
      await a.must("virtx replica delete wiki --yes && virtx vm delete wiki --storage --yes");
      await atB.listed("replica_discarded", /virtx replica promote wiki\./);
      await atB.mends("replica_discarded", "Promote");
    }),
    () => atA.ui.job("a VM whose replica was promoted is failed back", "/ui/", async () => {
      await replicated("mail");
      {
        await using _down = await sites.withoutDaemon(1);
        await b.must("virtx replica promote mail --confirm-down --no-start --yes");
      }
      await atA.mends("replica_promoted", "Fail back");
    }),
    () => atB.ui.job("a vault pulls again, and accepts that backups are gone", "/ui/", async () => {
      await a.must(`${CREATE} files --disk size=1MiB && virtx vm backup files`);
      await pairVault(sites);
      {
        await using _down = await sites.withoutDaemon(1);
        await b.sh("virtx vault pull berlin");
      }
      await atB.mends("vault_pull_failed", "Pull now");
      await a.must("virtx backup delete files --all --yes");
      await b.must("virtx vault pull berlin");
      await atB.mends("vault_backups_suspect", "Review VMs", async () => {
        await atB.ui.press("Accept files");
        await atB.confirm();
      });
    }),
  ];
  for (const job of sampleOf(jobs, 1)) await job();
});
