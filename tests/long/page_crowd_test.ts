// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { crowdedPage } from "./support/crowded_page.ts";
import { press, rowOf, sees } from "../lab/support/page_lab.ts";

Deno.test("10,000 VMs with 100 changes a second", async (t) => {
  await using crowd = await crowdedPage();
  const { page, put } = crowd;
  using _churn = crowd.churn();

  await t.step("news move neither the rows, nor the focus, nor the choice", async () => {
    await page.evaluate(`document.getElementById("vms").scrollTop = 5000 * 36 + 7`);
    await rowOf(page, "vm5003").waitFor();
    await press(page, "ArrowDown", "ArrowDown", "ArrowDown", "Space");
    await sees(page, "1 selected");
    const look = async () => ({
      place: await rowOf(page, "vm5003").boundingBox(),
      focus: await page.evaluate(`document.activeElement.getAttribute("aria-activedescendant")`),
      chosen: await page.getByRole("row", { selected: true }).getByRole("link").first().innerText(),
    });
    const before = await look();
    assert.equal(before.chosen, "vm5003");
    for (let added = 1; added <= 5; added++) {
      put(20_000 + added, Runstate.poweroff, `above${added}`);
      put(5_003, added % 2 ? Runstate.crashed : Runstate.poweroff);
      await sees(page, `${10_000 + added} VMs`);
      await sees(rowOf(page, "vm5003"), added % 2 ? "Crashed" : /^Off$/);
      assert.deepEqual(await look(), before);
    }
    assert.ok(await page.getByRole("row").count() < 60);
  });

  await t.step("the end can be reached, and the search finds among all", async () => {
    await press(page, "End");
    await rowOf(page, "vm9999").waitFor();
    await press(page, "/");
    await page.keyboard.type("vm99 host=virt7");
    await sees(page, "1 of 10005");
    await rowOf(page, "vm9907").waitFor();
  });

  await t.step("the palette finds an action, and all backups are only listed on request", async () => {
    await page.getByRole("link", { name: "Backups" }).click();
    await sees(page, "Listing all backups takes a while");
    await press(page, "Control+k");
    await page.getByRole("dialog").getByRole("combobox").fill("vm9999 force");
    await sees(page, "Force off vm9999");
    await press(page, "Escape");
  });

  await t.step("a cluster that lets everybody in needs no login, and says so", async () => {
    await page.getByRole("link", { name: "Cluster" }).click();
    await sees(page, "Anyone who can reach this host controls the cluster");
    crowd.browser.assertBlameless();
  });

  await t.step("a browser without shared workers is live as well", async () => {
    await page.addInitScript("delete globalThis.SharedWorker");
    await page.goto("/ui/vms?q=late");
    await sees(page, "No VM matches");
    put(30_000, Runstate.running, "late");
    await sees(rowOf(page, "late"), "Running");
  });
});
