// SPDX-License-Identifier: GPL-2.0-or-later
/** An installation from CDs with nothing but the web UI. */
import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { writeIso9660 } from "../../lib/storage/seed/iso9660.ts";
import { must } from "../../scripts/command.ts";
import { guestImage } from "../../scripts/guest/image.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { IMAGE_CACHE } from "../lab/support/lab_daemon.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { button, pageLab, press, sees } from "../lab/support/page_lab.ts";
import { TempDir } from "../support/temp_dir.ts";
import { installerIso } from "./support/installer_iso.ts";

const PATIENCE_MS = 45_000;
const BOOT_MS = 150_000;
const ASCII = String.fromCharCode(...Array.from({ length: 95 }, (_, at) => 32 + at));

/** Writes setup.iso, drivers.iso, and system.iso with the disk of the lab's guest. */
async function writeCds(directory: string): Promise<void> {
  await Deno.copyFile(await installerIso(), `${directory}/setup.iso`);
  await must(["qemu-img", "convert", await guestImage(IMAGE_CACHE, silentProgress), `${directory}/disk`]);
  const contents = { drivers: new Uint8Array(1 << 20), system: await Deno.readFile(`${directory}/disk`) };
  for (const [name, bytes] of Object.entries(contents)) {
    await Deno.writeFile(`${directory}/${name}.iso`, writeIso9660(name, new Map([[name, bytes]])));
  }
}

async function choose(page: Page, ...names: readonly string[]): Promise<void> {
  for (const name of names) await page.getByRole("button", { name, exact: true }).click();
}

async function type(page: Page, text: string, layout?: string): Promise<void> {
  await choose(page, "Type text");
  await page.getByLabel("Text", { exact: true }).fill(text);
  if (layout) await page.getByLabel("Keyboard layout").selectOption(layout);
  await choose(page, "Type it");
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

Deno.test("an administrator needs no shell", async (t) => {
  await using cds = await TempDir.create();
  await writeCds(cds.path);
  await using lab = await pageLab(1);
  const page = await lab.signedIn(1, "ann", "admin");
  page.context().setDefaultTimeout(PATIENCE_MS);
  const ui = new PageJobs(t, lab.browser, page);
  const dialog = page.getByRole("dialog");
  const upload = async (name: string): Promise<void> => {
    await page.getByLabel("Or upload an ISO").last().setInputFiles(`${cds.path}/${name}.iso`);
    await page.locator("option:checked", { hasText: name }).waitFor({ state: "attached" });
  };

  await ui.job("to create a VM with two uploaded CDs", "/ui/vms/new", async () => {
    await page.getByLabel("Source").selectOption("Install from an ISO file");
    await upload("setup");
    await page.getByLabel("Second CD").waitFor();
    await upload("drivers");
    const entries = { "Name": "shop", "Memory": "256 MiB", "Disk": "64 MiB", "Start it afterwards": false };
    await ui.fill(entries, page.getByRole("main"));
    await ui.look("second-cd");
    await ui.press("Create VM");
    await sees(page, "shop was created");
  });

  const uuid = await lab.uuidOf("shop");
  const screen = `/ui/vms/${uuid}/screen`;
  const serial = await page.context().newPage();
  await serial.goto(`/ui/vms/${uuid}/serial`);
  const says = (text: string, timeout = PATIENCE_MS): Promise<void> =>
    serial.locator(".xterm-rows", { hasText: text }).waitFor({ timeout }).catch(async (cause) => {
      throw new Error(`The guest says:\n${await serial.locator(".xterm-rows").innerText()}`, { cause });
    });
  const got = (line: string): Promise<void> => says(`got ${new TextEncoder().encode(line).toBase64()}.`);
  const tapKeys = async (phone: Page, ...keys: readonly string[]): Promise<void> => {
    await phone.setViewportSize({ width: 375, height: 740 });
    await choose(phone, ...keys);
    await phone.setViewportSize({ width: 1440, height: 900 });
  };

  await ui.job("to start it from its console, and press keys that a device lacks", screen, async () => {
    await choose(page, "Power", "Start");
    await says("installer: ready", BOOT_MS);
    await ui.press("Keys");
    await ui.look("console-keys");
    await ui.press("Ctrl-Alt-Del");
    await says("installer: Ctrl-Alt-Del");
    await press(page, "o", "k");
    await tapKeys(page, "Esc", "Tab", "Left", "Up", "Down", "Right", "Space", "Enter");
    await got("ok\x1b\t\x1b[D\x1b[A\x1b[B\x1b[C ");
  });

  await ui.job("to paste text, despite Caps Lock and another layout", screen, async () => {
    await type(page, `${ASCII}\nsecond\tline\n`);
    await got(ASCII);
    await got("second\tline");
    await press(page, "CapsLock");
    await ui.press("Type text");
    await ui.fill({ Text: "Grüße" });
    await sees(dialog, "English (US) has no “ü”");
    assert.ok(await button(dialog, "Type it").isDisabled());
    await ui.look("console-text");
    await ui.press("Cancel");
    await type(page, "german");
    await says("German keyboard");
    await type(page, `${ASCII} Grüße, André`, "German (dead tilde)");
    await got(`${ASCII} Grüße, André`);
    await type(page, "lazy");
    await got("lazy");
  });

  await ui.job("to change a locked CD, install from it, and boot the result", screen, async () => {
    await type(page, "mount");
    await says("CD 2 has drivers");
    await ui.press("CD");
    await sees(page, "CD 2: drivers.iso");
    await ui.look("console-cds");
    await ui.press("Change CD 2");
    await upload("system");
    const words = await ui.submit({ "Even if the guest has locked the CD drive": true }, "console-cd");
    assert.equal(words.join(" "), "vm update shop --cdrom cdrom1=system --force-eject");
    await type(page, "mount\ninstall");
    await says("CD 2 has system");
    await says("installer: installed");
    await ui.press("CD");
    await ui.does("Eject CD 1", {}, "console-eject");
    assert.deepEqual((await lab.vm("shop")).def.disks.map(({ path }) => path.replace(/.*\//, "")), [
      "",
      "system.iso",
    ]);
    await choose(page, "Power", "Reset", "Reset shop");
    await says("guest up", BOOT_MS);
  });
});
