// SPDX-License-Identifier: GPL-2.0-or-later
/** Secure Boot and firmware changes with the real OVMF, shim and virt-fw-vars. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { Firmware } from "../../lib/model/enums.ts";
import { variablesPath } from "../../lib/model/paths.ts";
import { GuestConsole } from "../../scripts/lab/guest_console.ts";
import { GUEST_MS } from "../lab/support/ask_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { PageJobs } from "../lab/support/page_jobs.ts";
import { pageLab, sees } from "../lab/support/page_lab.ts";
import { emptyIso } from "../support/imports/samples.ts";
import { variablesWithCas } from "../support/uefi_variables.ts";
import { secureBootTools } from "../../scripts/test/secure_boot_tools.ts";

const SMALL = "--cpu-model maximum --memory 256MiB";

/** Drops the other signatures from the certificate table of a PE32+ file. */
function signedOnlyIn2023(image: Buffer): Buffer {
  const entry = image.readUInt32LE(0x3c) + 168;
  const start = image.readUInt32LE(entry);
  for (let at = start; at < image.length;) {
    const signature = image.subarray(at, at += Math.ceil(image.readUInt32LE(at) / 8) * 8);
    if (!signature.includes("UEFI CA 2023")) continue;
    image.writeUInt32LE(signature.length, entry + 4);
    return Buffer.concat([image.subarray(0, start), signature]);
  }
  throw new Error("This shim has no signature of 2023");
}

Deno.test("a VM gets what Windows 11 needs", async (t) => {
  const { shim, tool } = await secureBootTools();
  await using lab = await pageLab(1);
  const cli = await CliHost.set(lab.cluster);
  const put = (path: string, bytes: Uint8Array) =>
    cli.host.exec(["sh", "-c", `base64 -d > ${path}`], { stdin: bytes.toBase64() });
  const said = async (line: string): Promise<string> => (await cli.must(`${line} 2>&1`)).replace(/\s+/g, " ");
  const refused = (line: string): Promise<string> => said(`! ${line}`);
  const fileOf = async (name: string): Promise<string> => variablesPath(await lab.uuidOf(name));
  const digestOf = async (name: string): Promise<string> => await said(`sha256sum ${await fileOf(name)}`);
  const stateOf = async (name: string): Promise<string> =>
    JSON.parse(await cli.must(`virtx vm secure-boot list ${name} -o json`))[0].state;
  const undo = (text: string) => said(/virtx trash restore \S+ --yes/.exec(text)?.[0] ?? assert.fail(text));
  /** A shim that runs looks for GRUB. */
  const boots = async (name: string, outcome = /grubx64\.efi/): Promise<void> => {
    await said(`virtx vm start ${name}`);
    try {
      await using terminal = await GuestConsole.open(cli.host, await lab.uuidOf(name));
      await said(`virtx vm reset ${name} --yes`);
      assert.match(String(await terminal.expect(/grubx64\.efi|Access Denied|Shell>/, GUEST_MS)), outcome);
    } finally {
      await said(`virtx vm kill ${name} --yes`);
    }
  };
  await put(
    "/tmp/shim",
    signedOnlyIn2023(Buffer.from(shim)),
  );
  await put("/vms/ds/a.iso", emptyIso());
  await said(`set -e; disk=/vms/ds/esp.raw; truncate -s 8M $disk; mformat -i $disk; truncate -s 16M $disk
    mmd -i $disk EFI EFI/BOOT; mcopy -i $disk /tmp/shim ::EFI/BOOT/BOOTX64.EFI; virtx image add shim $disk
    virtx image add setup /vms/ds/a.iso`);

  await t.step("without virt-fw-vars, the loader is refused, and users learn why", async () => {
    assert.match(
      await said(`virtx vm create old ${SMALL} --image shim --secure-boot --tpm`),
      /CAs of 2023.*install/,
    );
    await said(`virtx vm create unstarted ${SMALL} --disk 8MiB --secure-boot`);
    await boots("old", /Access Denied/);
    assert.match(await said("(virtxd doctor || true)"), /virt-fw-vars is missing.*2023 in "old"/);
    assert.match(await refused("virtx vm secure-boot enroll old --yes"), /python3-virt-firmware/);
  });

  await put("/tmp/tool.tar", tool);
  await said(`cd /usr/local && tar xf /tmp/tool.tar && printf '%s\\n' '#!/bin/sh' \\
    'PYTHONPATH=/usr/local/tool exec python3 -m virt.firmware.vars "$@"' > bin/virt-fw-vars && chmod +x bin/virt-fw-vars`);
  await lab.cluster.killDaemon(1);
  await lab.cluster.startDaemon(1);
  await lab.cluster.complete();

  await t.step("new VMs, clones, imports and first starts get the CAs", async () => {
    await said(`virtx vm create new ${SMALL} --os windows11 --cpus 1 --image shim`);
    await boots("new");
    await said("virtx vm clone old copy && virtx vm export-ova old /vms/ds/old.ova");
    await said("virtx vm import-ova /vms/ds/old.ova --name imported");
    await said("virtx vm start unstarted && virtx vm kill unstarted --yes");
    assert.match(
      await said("virtx vm secure-boot list"),
      /copy current - imported current - new current - old outdated .* unstarted current/,
    );
  });

  await t.step("an existing VM gets them on request, which can be undone", async () => {
    await said("virtx snapshot create old before && virtx vm modernize old");
    const before = await digestOf("old");
    assert.match(await refused("virtx vm secure-boot enroll old"), /BitLocker.*--yes/);
    const enrolled = await said("virtx vm secure-boot enroll old --yes");
    assert.match(await said("virtx vm secure-boot enroll old --yes"), /up to date/);
    await undo(enrolled);
    assert.equal(await digestOf("old"), before);
  });

  const machine = async (): Promise<string> => {
    const { def, machine } = await lab.vm("bios");
    return `${def.firmware} ${def.secure_boot ?? false} ${machine?.split("-")[1]}`;
  };
  await t.step("a BIOS VM with a snapshot, a backup and an IDE drive changes its firmware", async () => {
    await said(
      `virtx vm create bios ${SMALL} --image shim --os windows --net bridge=br0 --cdrom setup --tpm`,
    );
    const uuid = await lab.uuidOf("bios");
    await said(`virsh attach-disk ${uuid} /vms/ds/a.iso hdc --type cdrom --config`);
    await said("virtx vm backup bios && virtx snapshot create bios before && virtx vm start bios");
    assert.match(await refused("virtx vm update bios --secure-boot"), /stop it first/);
    await said("virtx vm kill bios --yes");
    assert.match(await said("virtx vm update bios --secure-boot --os windows11"), /mbr2gpt.*BitLocker/);
    assert.equal(await machine(), "1 true q35");
    await boots("bios");
  });

  await t.step("it keeps its boot entries without Secure Boot, and the trash undoes that", async () => {
    const file = await fileOf("bios");
    await said(`virt-fw-vars --inplace ${file} --append-boot-filepath /EFI/mine.efi`);
    const before = await digestOf("bios");
    const changed = await said("virtx vm update bios --no-secure-boot");
    assert.equal(await stateOf("bios"), "off");
    assert.match(await said(`virt-fw-vars --input ${file} --print`), /mine\.efi/);
    await undo(changed);
    assert.deepEqual([await machine(), await digestOf("bios")], ["1 true q35", before]);
  });

  await t.step("a revert brings back firmware and variables, or neither", async () => {
    const before = await digestOf("bios");
    await said("virtx snapshot create bios secure && virtx vm update bios --no-secure-boot");
    assert.match(await said("virtx snapshot revert bios secure --yes"), /taken with Secure Boot/);
    assert.equal(await stateOf("bios"), "off");
    await said("virtx snapshot revert bios before --definition --yes");
    assert.equal(await machine(), "0 false i440fx");
    await said("virtx snapshot revert bios secure --definition --yes");
    assert.deepEqual([await machine(), await digestOf("bios")], ["1 true q35", before]);
  });

  await t.step("so do a restore in place and its undo", async () => {
    const before = await digestOf("bios");
    const restored = await said("virtx backup restore bios --yes");
    assert.equal(await machine(), "0 false i440fx");
    await said("virtx vm start bios && virtx vm kill bios --yes");
    await undo(restored);
    assert.deepEqual([await machine(), await digestOf("bios")], ["1 true q35", before]);
  });

  const page = await lab.signedIn(1, "ann", "admin");
  const ui = new PageJobs(t, lab.browser, page);
  const field = (label: string) => page.getByLabel(label, { exact: true });
  const save = async (): Promise<void> => {
    await ui.press("Save changes");
    await sees(page, "was changed");
  };

  await put(await fileOf("new"), variablesWithCas(2011));
  const overview = `/ui/vms/${await lab.uuidOf("new")}`;
  await ui.job("the web UI enrolls the CAs, and changes the firmware", overview, async () => {
    await ui.does("Enroll the CAs");
    assert.equal(await stateOf("new"), "current");
    await page.goto(`${overview}/options`);
    await page.getByText("Machine", { exact: true }).click();
    await field("Firmware").selectOption("BIOS");
    await save();
    assert.equal((await lab.vm("new")).def.firmware, Firmware.bios);
  });
});
