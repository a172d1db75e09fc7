// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import type { LabDaemon } from "./support/lab_daemon.ts";
import { fill, has, isThere, PATH, vmdef } from "./support/pattern_disk.ts";
import { TestLab } from "./support/test_lab.ts";
import { Victim } from "./support/victim.ts";

const PATIENCE_MS = 120_000;

Deno.test("a restore or an emptying that kill -9 cuts off is settled when virtxd starts again", async (t) => {
  await using lab = await TestLab.up({ hosts: 1 });
  const host = lab.host();
  await using victim = new Victim(host);
  await victim.start();
  const entries = async (daemon: LabDaemon) =>
    (await daemon.json<{ items: { id: string; busy: boolean }[] }>("GET", "/trash")).items;
  const points = [
    ["restore", "trash.claimed", "before"],
    ["restore", "trash.linked", "before"],
    ["restore", "create.registered", "before"],
    ["restore", "create.committed", "after"],
    ["restore", "trash.emptied", "after"],
    ["empty", "trash.claimed", "before"],
    ["empty", "trash.emptied", "after"],
  ] as const;
  for (const [action, point, end] of points) {
    await t.step(`${action}, ${point}: ${end}`, async () => {
      const uuid = await victim.daemon.json<string>("POST", "/vms", { vmdef: vmdef("data"), host: "" });
      await fill(host, "0x5a");
      await victim.daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
      const [deleted] = await entries(victim.daemon);
      await victim.killAt(point, async (daemon) => {
        if (action === "restore") await daemon.json("POST", `/trash/${deleted?.id}/restore`, { host: "" });
        else await daemon.json("DELETE", `/trash/${deleted?.id}`);
      });
      await victim.start();
      const { daemon } = victim;
      await until("the entry to be settled", async () => {
        return (await entries(daemon)).every(({ busy }) => !busy) || undefined;
      }, PATIENCE_MS);
      const [entry] = await entries(daemon);
      assert.equal(entry === undefined, end === "after");
      assert.equal(await isThere(host, PATH), action === "restore" && end === "after");
      if (action === "restore") {
        if (entry) await daemon.json("POST", `/trash/${entry.id}/restore`, { host: "" });
        assert.ok(await has(host, "0x5a"), "with its data");
        await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true, now: true });
      } else if (entry) await daemon.json("DELETE", `/trash/${entry.id}`);
      assert.deepEqual(await entries(daemon), []);
    });
  }
});
