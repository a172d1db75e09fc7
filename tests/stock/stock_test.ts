// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { awaitedLater } from "../../lib/std/background.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { TempDir } from "../support/temp_dir.ts";
import { CASES, failOver } from "./support/cases.ts";
import { assertStock, formCluster, installPackage, packageIn } from "./support/setup.ts";
import { StockHost } from "./support/stock_host.ts";

/** Selects the cases to run by their names. */
const WANTED = RegExp(Deno.env.get("VIRTX_TEST_CASES") ?? "");
const FAILOVER = "HA restarts a guest of Debian 13 on Debian 12";

Deno.test("stock Debian 12 and 13 hosts with AppArmor, NFS and leases", async (t) => {
  const names = [...Object.keys(CASES), FAILOVER];
  assert.ok(
    names.some((name) => WANTED.test(name)),
    `VIRTX_TEST_CASES matches none of:\n${names.join("\n")}`,
  );
  await using dir = await TempDir.create();
  const deb = awaitedLater(packageIn(dir.path));
  // init and join issue the certificates.
  await using lab = await TestLab.up({ hosts: 2, real: true, sanlock: true, certified: false });
  await using one = await StockHost.connect(lab.host(1));
  await using two = await StockHost.connect(lab.host(2));
  const onBoth = (
    name: string,
    run: (host: StockHost, other: StockHost) => Promise<void>,
  ): Promise<boolean> =>
    t.step(name, async () => {
      const results = await Promise.allSettled([
        one.explaining(() => run(one, two)),
        two.explaining(() => run(two, one)),
      ]);
      const failures = results.flatMap((result, at) =>
        result.status === "rejected" ? [`virt${at + 1}: ${Deno.inspect(result.reason)}`] : []
      );
      assert.ok(failures.length === 0, failures.join("\n"));
    });

  const explaining = (task: () => Promise<void>): Promise<void> => one.explaining(() => two.explaining(task));

  if (!await onBoth("apt installs the package", async (host) => await installPackage(host, await deb))) {
    return;
  }
  if (!await t.step("init and join form a cluster", () => explaining(() => formCluster(one, two)))) return;
  await onBoth(
    "libvirt keeps Debian's settings, virtxd uses the packaged unit, and doctor finds nothing",
    (host) => assertStock(host, host === one ? 12 : 13),
  );
  // The hosts take the cases in turn, and work at the same time.
  const runs: Promise<void>[] = [];
  for (const [at, [name, run]] of Object.entries(CASES).entries()) {
    const start = async (): Promise<void> => {
      if (WANTED.test(name)) await explaining(() => at % 2 === 0 ? run(two, one) : run(one, two));
    };
    runs.push(awaitedLater(runs[at - 2]?.then(start, start) ?? start()));
  }
  for (const [at, name] of Object.keys(CASES).entries()) {
    const debian = at % 2 === 0 ? 13 : 12;
    await t.step({ name: `Debian ${debian}: ${name}`, ignore: !WANTED.test(name), fn: () => runs[at] });
  }
  await t.step({
    name: FAILOVER,
    ignore: !WANTED.test(FAILOVER),
    fn: () => one.explaining(() => failOver(two, one)),
  });
});
