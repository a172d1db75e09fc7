// SPDX-License-Identifier: GPL-2.0-or-later
/** The view into a real guest with Debian's qemu-guest-agent: in a browser, in the CLI and as metrics. */
import assert from "node:assert/strict";
import type { VmMetrics } from "../../lib/model/api.gen.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { installServingGuest } from "../lab/support/lab_daemon.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { openTab, pageLab, rowOf, sees } from "../lab/support/page_lab.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { atTerminal } from "../support/at_terminal.ts";

const DATA = "/vms/ds/data.qcow2";
/** An agent is asked once a minute, after a sample. */
const PATIENCE_MS = 150_000;

Deno.test("an operator looks into a guest", async (t) => {
  await using lab = await pageLab(2);
  const { cluster, browser } = lab;
  const cli = await CliHost.set(cluster);
  await installServingGuest(cli.host, "/vms/ds/web1.qcow2");
  await cli.must(`mke2fs -q -t ext4 data.raw 32M && qemu-img convert -O qcow2 data.raw ${DATA} &&
    virtx vm create --name web1 --host virt1 --cpu-model maximum --memory 384MiB \
      --disk path=/vms/ds/web1.qcow2,man=managed --disk path=${DATA},man=managed`);
  const uuid = await lab.uuidOf("web1");
  // Like a VM of virt-install, it has a balloon without statistics.
  await cli.must(`virsh dumpxml ${uuid} | sed '/<stats /d' | virsh define /dev/stdin && virtx vm start web1`);
  await using guest = await ServingGuest.find(cli, "web1");
  await guest.shows(
    "mkdir /srv; mount -t ext4 /dev/vdb /srv; dd if=/dev/zero of=/srv/log bs=1M; sync; df /srv",
    /100%/,
  );
  await guest.run(
    "while sleep 2; do dd if=/dev/zero of=/srv/log count=1 conv=notrunc,fsync; done >/dev/null 2>&1 &",
  );
  await cli.shows("virtx vm guest get web1", /Agent +answers/);
  await cli.must(
    "virtx snapshot job set daily --vm web1 --schedule '0 6 1 1 *' && virtx snapshot job run daily",
  );
  const snapshots = async () => (await lab.api("GET /vms/{uuid}/snapshots", { uuid })).items.length;
  await until("the job's snapshot", async () => await snapshots() === 1 || undefined, PATIENCE_MS, 500);
  const metricsWith = (what: string, isThere: (metrics: VmMetrics) => unknown) =>
    until(
      what,
      async () => {
        const metrics = await lab.api("GET /vms/{uuid}/metrics", { uuid });
        return isThere(metrics) ? metrics : undefined;
      },
      PATIENCE_MS,
      1_000,
    );
  const scrape = () =>
    cli.must("curl --silent --unix-socket /run/virtxd/virtxd.sock http://localhost/metrics");
  const { upsince = 0 } = await metricsWith("the uptime", (one) => one.upsince);

  await t.step("its memory is what the guest says, and its definition stays", async () => {
    await guest.run("dd if=/dev/zero of=/work/hog bs=1M count=96");
    const [total = 0, , available = 0] =
      (await guest.run("head -3 /proc/meminfo")).match(/\d+/g)?.map(Number) ?? [];
    const used = (total - available) / 1024;
    await metricsWith(`${used} MiB`, ({ guestmemory = 0 }) => Math.abs(guestmemory - used) < 16);
    assert.deepEqual(await guest.pending(), []);
    assert.doesNotMatch(await cli.must(`virsh dumpxml --inactive ${uuid}`), /<stats /);
  });

  await t.step("the CLI and Prometheus have its file system and its disk requests", async () => {
    await metricsWith(
      "the full file system, and writes to its disk",
      ({ disks, filesystems }) =>
        filesystems?.some(({ used, total }) => used === total) &&
        disks.find(({ path }) => path === DATA)?.writelatency,
    );
    assert.match(
      await cli.must("virtx vm get web1"),
      /Writes +[\d.]+ IOPS.*Uptime.*In guest.*\/srv is 100 % full/s,
    );
    assert.match(await cli.must(atTerminal("virtx vm guest get web1")), /\/srv +ext4 .* 100 % +data.qcow2/);
    assert.match(await cli.must(atTerminal("virtx vm top --sort iops -o wide")), /WRITE LATENCY\nweb1 /);
    assert.match(await cli.must("virtx vm top web1"), /^WRITE LATENCY .* ms/m);
    const text = await scrape();
    assert.match(text, /^virtxd_vm_filesystem_used_bytes{.*mountpoint="\/srv",fstype="ext4"} 2\d{7}$/m);
    assert.equal(Number(/^virtxd_vm_start_time_seconds{.*} (.*)/m.exec(text)?.[1]), upsince / 1000);
  });

  const page = await lab.signedIn(2, "ann", "operator");
  const ui = new PageJobs(t, browser, page);
  await ui.job("find the full file system, and grow its disk", "/ui/vms", async () => {
    await rowOf(page, "web1").getByRole("img", { name: "/srv is 100 % full" }).waitFor();
    await page.getByRole("link", { name: "web1", exact: true }).click();
    await sees(page, "File system /srv is 100 % full");
    await sees(page, /In the guest, of \d+ MiB/);
    await ui.look("guest-overview");
    await ui.press("Grow disk /srv");
    await sees(page, "Grow data.qcow2 of web1");
    await ui.fill({ "New size": "16MiB" });
    await ui.isRefused(/32 MiB/);
    await ui.press("Cancel");
    await ui.press("Grow disk");
    await ui.submit({ "New size": "1GiB" }, "grow-disk");
    await openTab(page, "Hardware");
    const row = page.getByRole("row").filter({ hasText: DATA });
    await sees(row, "1 GiB");
    await sees(row, /IOPS, .* ms/);
    await guest.shows("cat /sys/block/vdb/size", /^2097152$/);
    await cli.must("virtx snapshot job run daily");
    await until(
      "the job's next snapshot",
      async () => await snapshots() === 2 || undefined,
      PATIENCE_MS,
      500,
    );
  });
  await page.close();

  await t.step("a hung agent costs only its file systems, which return with it", async () => {
    await guest.run("kill -STOP $(pidof qemu-ga)");
    await cli.must("virtx vm update web1 --description hung"); // after a change, the agent is asked sooner
    await metricsWith("all else", (one) => !one.filesystems && one.guestmemory && one.writeiops);
    assert.doesNotMatch(await scrape(), /^virtxd_vm_filesystem/m);
    assert.match(await cli.must("virtx snapshot create web1 hung 2>&1"), /crash-consistent/);
    // An agent that does not answer gets no freeze, which it could carry out later.
    assert.doesNotMatch(await cli.must(`virsh dumpxml --inactive ${uuid}`), /virtxd-frozen/);
    await guest.run("kill -CONT $(pidof qemu-ga)");
    await metricsWith("the file systems", (one) => one.filesystems?.length);
  });

  await t.step(
    "with a hung agent it migrates, and keeps its uptime and history",
    async () => {
      await guest.run("kill -STOP $(pidof qemu-ga)");
      for (const host of ["virt2", "virt1"]) {
        await cli.must(`virtx vm migrate web1 --host ${host}`);
        assert.equal(
          (await metricsWith("a sample", (one) => one.upsince && one.guestmemory)).upsince,
          upsince,
        );
      }
      await cli.shows(
        "virtx vm history web1",
        /^Guest memory +[\d.]+ MiB.*^Write latency +[\d.]+ ms/ms,
      );
      assert.doesNotMatch(await cli.must(`virsh dumpxml --inactive ${uuid}`), /virtxd-started/);
    },
  );

  await t.step("with a hung agent it shuts down, and a start resets its uptime", async () => {
    await cli.must("virtx vm stop web1");
    assert.deepEqual(await metricsWith("its end", (one) => !one.upsince), { disks: [] });
    await cli.must("virtx vm start web1");
    assert.ok(Number((await metricsWith("the uptime", (one) => one.upsince)).upsince) > upsince);
  });
});
