// SPDX-License-Identifier: GPL-2.0-or-later
/** Snapshots, backups and replicas of VMs whose hardware the host has lost, or has never had. */
import assert from "node:assert/strict";
import { reduceQemu, type Reduction } from "../../scripts/lab/reduced_qemu.ts";
import { SMALL } from "../lab/support/reduced_hosts.ts";
import { TwoSites } from "../lab/support/two_sites.ts";

const NO_QXL: Reduction = { modules: ["hw-display-qxl"], machines: ["pc-i440fx-6.2"] };
const OLD_HARDWARE = "--video qxl --machine pc-i440fx-6.2";
const SUBSTITUTED = /gets pc-i440fx-\d+\.\d+.*qxl, so the VM gets vga/s;

Deno.test("copies of a VM get the nearest hardware that their host has", async (t) => {
  await using sites = await TwoSites.up();
  const source = sites.desk(1);
  const target = sites.desk(2);
  const output = (line: string): Promise<string> => source.must(`${line} 2>&1`);
  const requireRunning = async (n: number, name: string, hardware: RegExp): Promise<string> => {
    const desk = sites.desk(n);
    const xml = await desk.must(`virsh dumpxml "$(virtx vm get ${name} --state -o 'template={uuid}')"`);
    assert.match(xml, /^<domain type='qemu' id='\d+'/, `${name} runs`);
    assert.match(xml, hardware);
    await desk.must(`virtx vm kill ${name} --yes`);
    return xml;
  };

  for (const name of ["desk", "moved", "promoted"]) {
    await source.must(`virtx vm create ${name} ${SMALL} ${OLD_HARDWARE} --disk size=8MiB`);
  }
  await source.must("virtx snapshot create desk old");
  await source.must(
    `virtx vm create safe ${SMALL} --secure-boot --tpm --disk size=8MiB && virtx vm backup safe`,
  );
  await reduceQemu(target.host, NO_QXL);
  for (const name of ["moved", "promoted"]) {
    await source.must(`virtx vm replicate ${name} --to b --every 1d`);
    await sites.until(2, name, ({ synced }) => synced > 0);
  }

  await t.step("a switchover starts the VM, and names the substitutes", async () => {
    await source.must("virtx vm start moved");
    const said = await output("virtx vm switchover moved --force --yes");
    await requireRunning(2, "moved", /<model type='vga'/);
    assert.match(said, SUBSTITUTED);
  });

  await t.step("a promotion starts the VM, and names the substitutes", async () => {
    const said = await target.must("virtx replica promote promoted --yes 2>&1");
    await requireRunning(2, "promoted", /<model type='vga'/);
    assert.match(said, SUBSTITUTED);
  });

  await reduceQemu(source.host, { ...NO_QXL, firmware: "none" });

  await t.step("a revert of the definition does not bring back what the host has lost", async () => {
    await source.must("virtx vm update desk --video bochs --machine pc --yes");
    const revert = "virtx snapshot revert desk old --definition";
    assert.match(await output(`${revert} --dry-run`), SUBSTITUTED);
    assert.match(await output(`${revert} --yes`), SUBSTITUTED);
    await source.must("virtx vm start desk");
    await requireRunning(1, "desk", /<model type='vga'/);
  });

  await t.step("a restore's flags replace the firmware, TPM, machine type and CPU model", async () => {
    const restore = "virtx backup restore safe --name plain";
    await sites.refuses(1, `${restore} --dry-run`, /not have UEFI firmware/);
    await sites.refuses(1, restore, /--firmware bios/);
    const said = await output(`${restore} --firmware bios --no-tpm --machine pc --cpu-model qemu64 --start`);
    assert.match(said, /TPM's state stays in the backup/);
    assert.match(said, /UEFI variables stay in the backup/);
    const xml = await requireRunning(1, "plain", /machine='pc-i440fx-.*<model [^>]*>qemu64</s);
    assert.doesNotMatch(xml, /<tpm|<loader|<nvram/);
  });
});
