// SPDX-License-Identifier: GPL-2.0-or-later
/** The weekly jobs on storage and load, in a real browser. The CLI tells whether the page was right. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { Locator } from "playwright-core";
import { poolId } from "../../lib/model/storage/pool.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { pastHistory } from "../support/past_history.ts";

const POOL = `/ui/storage/pools/${poolId("/vms")}`;

Deno.test("an administrator does the weekly jobs on storage in a browser", async (t) => {
  await using lab = await pageLab(1);
  const { cluster, browser } = lab;
  const cli = await CliHost.set(cluster);
  const json = async (line: string) => JSON.parse(await cli.must(`virtx ${line} -o json`));
  const sizes = { shop: 48, mail: 24, wiki: 8, old: 16 };
  for (const [name, mib] of Object.entries(sizes)) {
    await cli.must(`virtx vm create --name ${name} --memory 64MiB --disk 64MiB &&
      qemu-io -c 'write 0 ${mib}M' /vms/ds/${name}/disk0.qcow2`);
  }
  await cli.must(
    `rm /vms/ds/guest.qcow2 && virtx vm backup wiki &&
    virtx vm delete old --yes && head -c 3M /dev/zero >/vms/ds/rescue.iso &&
    for name in stray spare; do head -c 2M /dev/zero >/vms/ds/$name.raw; touch -d '40 days ago' /vms/ds/$name.raw; done`,
  );
  const shop = await lab.uuidOf("shop");
  const [{ capacity, free }] = await json("storage list");
  const wave = (ago: number) => 1 + Math.sin(2 * Math.PI * ago);
  const load = (
    ago: number,
  ) => [ago > 9 && ago < 11 ? 90 : 10 + 10 * wave(ago), 60, 40 * wave(ago), 90, 300, 20];
  const histories = {
    [`vm.${shop}`]: pastHistory(200, load),
    [`host.${cluster.uuid(1)}`]: pastHistory(40, load),
    [`pool.${poolId("/vms")}`]: pastHistory(
      40,
      (ago) => [Math.max(0, capacity - free - ago * free / 100), capacity],
    ),
    "cluster": pastHistory(40, (ago) => [20 + 15 * wave(ago), 4_000, 8_000, 2, 3, 1]),
  };
  for (const [key, content] of Object.entries(histories)) {
    await cluster.host(1).exec([
      "sh",
      "-c",
      `mkdir -p /vms/.virtxd/history && base64 -d >/vms/.virtxd/history/${key}`,
    ], {
      stdin: Buffer.from(content).toString("base64"),
    });
  }
  const page = await lab.signedIn(1, "ann", "admin");
  const ui = new PageJobs(t, browser, page);
  /** Scrolls as far as a phone has to, so that both widths show it. */
  const lookAt = async (part: Locator, name: string): Promise<void> => {
    await page.setViewportSize({ width: 375, height: 740 });
    await part.scrollIntoViewIfNeeded();
    await ui.look(name);
  };
  const names = () => page.getByRole("table", { name: "Contents" }).getByRole("rowheader").allInnerTexts();
  const listed = async (flags: string): Promise<string[]> =>
    (await json(`storage files ${flags}`)).map(({ path }: { path: string }) => path.replace("/vms/ds/", ""));

  await ui.job("largest disks", "/ui/storage", async () => {
    await page.getByRole("link", { name: "/vms", exact: true }).click();
    await sees(page, "rescue.iso");
    await sees(page, /Full in about 100 days/);
    await page.locator(".plot canvas").waitFor();
    await ui.look("pool");
    await lookAt(page.locator(".plot canvas"), "pool-chart");
    await ui.press(/^Disks/);
    await page.getByText("rescue.iso").waitFor({ state: "detached" });
    assert.deepEqual(await names(), ["shop/disk0.qcow2", "mail/disk0.qcow2", "wiki/disk0.qcow2"]);
    assert.deepEqual(await names(), await listed("--kind disk"));
  });

  await ui.job("find orphaned disks, trash one and attach two", POOL, async () => {
    await ui.press(/^Orphans/);
    await sees(page, "1–3 of 3");
    assert.deepEqual(await names(), await listed("--kind orphan"));
    await sees(page, "Last used by old");
    await lookAt(page.getByText("1–3 of 3"), "orphans");
    await ui.press("Trash stray.raw");
    await sees(page, "/vms/ds/stray.raw goes to the trash");
    await ui.submit({}, "trash-orphan");
    assert.equal((await json("trash list"))[0].files[0].path, "/vms/ds/stray.raw");
    await ui.does("Attach old/disk0.qcow2", { VM: "wiki" }, "attach-orphan");
    await sees(page, "1–1 of 1");
    await page.goto(`/ui/vms/${await lab.uuidOf("mail")}/disks`);
    await ui.press("Attach");
    await page.getByRole("button", { name: "/vms/ds/spare.raw" }).waitFor();
    await ui.look("file-picker");
    await ui.press(/^\/vms\/ds\/spare.raw/);
    await ui.submit();
    assert.deepEqual(await listed("--kind orphan"), []);
    assert.deepEqual((await listed("--kind disk --search wiki")).sort(), [
      "old/disk0.qcow2",
      "wiki/disk0.qcow2",
    ]);
  });

  await ui.job(
    "a deleted VM goes to the trash by default",
    `/ui/vms/${await lab.uuidOf("wiki")}`,
    async () => {
      await ui.press("More");
      await page.locator(".menu").getByRole("button", { name: "Delete" }).click();
      await sees(page, "from the trash for 24 hours");
      await ui.look("delete");
      await ui.press(/^Delete wiki and its/);
      await sees(page, "wiki was deleted");
      assert.deepEqual(await listed("--kind orphan"), []);
      await cli.must("virtx trash restore wiki");
    },
  );

  await ui.job("last month's load", `/ui/vms/${shop}`, async () => {
    await ui.press("Month");
    const { points } = await json("vm history shop --range month");
    const peak = Math.max(...points.map(({ cpu }: { cpu: number }) => cpu));
    assert.equal(peak, 90);
    await page.getByRole("img", { name: /^CPU in the last month: +at most 90 %/ }).waitFor();
    await lookAt(page.locator(".plot").last(), "vm-month");
    await page.goto(`/ui/hosts/${cluster.uuid(1)}?range=year`);
    await lookAt(page.getByRole("img", { name: /^CPU in the last year/ }), "host-year");
    await page.goto("/ui/");
    await ui.press("Show history");
    await lookAt(page.getByRole("img", { name: /^VMs in the last day/ }), "cluster-day");
  });
});
