// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Compares virtxd's verdicts with libvirt itself, for random definitions on a host with a randomly reduced
 * QEMU. The VMs are created and backed up while that QEMU is whole.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { reduceQemu, type Reduction } from "../../../scripts/lab/reduced_qemu.ts";
import { until } from "../../../scripts/lab/until.ts";
import { Runstate } from "../../../lib/model/enums.ts";
import type { CliHost } from "./cli_host.ts";
import type { ClusterProblem } from "../../../lib/wire/problem_list.ts";

export const SMALL = "--memory 64MiB --cpu-model maximum";

/** The flags of `vm create`, and devices that only virsh can add. */
export interface Definition {
  readonly flags: string;
  readonly devices: readonly string[];
}

const BOARDS = [
  "--disk size=8MiB",
  "--disk size=8MiB,bus=ide",
  "--disk size=8MiB,bus=scsi",
  "--disk size=8MiB,bus=sata --machine q35",
  "--disk size=8MiB --machine pc-i440fx-6.2",
  "--disk size=8MiB,bus=scsi --machine pc-q35-6.2",
  "--disk size=8MiB --firmware uefi",
  "--disk size=8MiB --firmware uefi --machine pc",
  "--disk size=8MiB,bus=ide --firmware uefi --machine pc-i440fx-6.2",
  "--disk size=8MiB --secure-boot",
];

const FOREIGN_DEVICES = [
  "<sound model='es1370'/>",
  "<sound model='ac97'/>",
  "<graphics type='spice'><listen type='none'/></graphics><channel type='spicevmc'><target type='virtio' name='com.redhat.spice.0'/></channel>",
  "<interface type='bridge'><source bridge='br0'/><model type='rtl8139'/></interface>",
  "<interface type='bridge'><source bridge='br0'/><model type='vmxnet3'/></interface>",
  "<controller type='scsi' index='7' model='lsisas1068'/>",
  "<controller type='scsi' index='8' model='vmpvscsi'/>",
  "<controller type='usb' index='3' model='nec-xhci'/>",
];

export const definitions: fc.Arbitrary<Definition> = fc.record({
  board: fc.constantFrom(...BOARDS),
  video: fc.constantFrom("virtio", "vga", "qxl", "cirrus", "bochs"),
  nic: fc.constantFrom("virtio", "e1000", "e1000e"),
  devices: fc.oneof(fc.constant([]), fc.subarray(FOREIGN_DEVICES, { minLength: 1, maxLength: 2 })),
}).map(({ board, video, nic, devices }) => ({
  flags: `${SMALL} ${board} --video ${video} --net bridge=br0,model=${nic}`,
  devices,
}));

export const reductions: fc.Arbitrary<Reduction> = fc.record({
  devices: fc.subarray([
    ...["lsi53c895a", "mptsas1068", "pvscsi", "nec-usb-xhci", "cirrus-vga", "bochs-display"],
    ...["e1000e", "rtl8139", "vmxnet3", "ES1370", "AC97"],
  ], { maxLength: 4 }),
  machines: fc.subarray(["pc-i440fx-6.2", "pc-q35-6.2"], { maxLength: 1 }),
  modules: fc.constantFrom([], [], ["hw-display-qxl"], ["hw-display-qxl", "ui-spice-core", "chardev-spice"]),
  firmware: fc.constantFrom(undefined, undefined, "q35" as const, "plain" as const, "none" as const),
});

interface Original extends Definition {
  readonly name: string;
  readonly uuid: string;
}

/** How often each verdict was given, so that a test can tell that it has seen both. */
export type Tally = Record<"started" | "refused" | "restored" | "substituted" | "unrestorable", number>;

export async function compareWithLibvirt(
  desk: CliHost,
  all: readonly Definition[],
  hosts: readonly Reduction[],
): Promise<Tally> {
  const originals: Original[] = [];
  for (const [index, definition] of all.entries()) {
    originals.push(await create(desk, `vm${index}`, definition));
  }
  const tally = { started: 0, refused: 0, restored: 0, substituted: 0, unrestorable: 0 };
  for (const reduction of hosts) {
    await reduceQemu(desk.host, reduction);
    const stranded: string[] = [];
    for (const original of originals) {
      const about = `${JSON.stringify(original)} on a host without ${JSON.stringify(reduction)}`;
      const starts = await compareStart(desk, original, about);
      tally[starts ? "started" : "refused"]++;
      if (!starts) stranded.push(original.uuid);
      if (original.devices.length === 0) await compareCreate(desk, original, starts, about);
      tally[await compareRestore(desk, original, starts, about)]++;
    }
    await untilUnstartable(desk, stranded);
  }
  return tally;
}

/** Waits until exactly these VMs have the problem. */
export async function untilUnstartable(desk: CliHost, uuids: readonly string[]): Promise<void> {
  await until(`the problem vm_unstartable for exactly [${uuids}]`, async () => {
    const { items } = await desk.cluster.daemon(1).json<{ items: ClusterProblem[] }>(
      "GET",
      "/problems",
    );
    const subjects = items.filter(({ code }) => code === "vm_unstartable").map(({ subject }) => subject.uuid);
    return subjects.sort().join() === uuids.toSorted().join() || undefined;
  }, 90_000);
}

async function create(desk: CliHost, name: string, definition: Definition): Promise<Original> {
  const uuid = (await desk.must(`virtx vm create ${name} ${definition.flags} -q`)).trim();
  if (definition.devices.length > 0) {
    const xml = await desk.host.exec(["virsh", "dumpxml", "--inactive", uuid]);
    const stdin = xml.replace("</devices>", `${definition.devices.join("")}</devices>`);
    await desk.host.exec(["virsh", "define", "/dev/stdin"], { stdin });
  }
  await desk.must(`virtx vm backup ${name}`);
  return { ...definition, name, uuid };
}

/** Paused guests take no processor time, and QEMU has made all their devices by then. */
async function libvirtStarts(desk: CliHost, uuid: string): Promise<{ starts: boolean; stderr: string }> {
  const { code, stderr } = await desk.sh(`virsh start --paused ${uuid} && virsh destroy ${uuid}`);
  const daemon = desk.cluster.daemon(1);
  await daemon.until(uuid, Runstate.poweroff);
  return { starts: code === 0, stderr };
}

async function compareStart(desk: CliHost, { uuid }: Original, about: string): Promise<boolean> {
  const reply = await desk.cluster.daemon(1).fetch(`/vms/${uuid}/runstate/boot?dry_run=true`, {
    method: "POST",
  });
  const verdict = await reply.text();
  const passes = reply.ok && JSON.parse(verdict || "{}").fits !== false;
  const { starts, stderr } = await libvirtStarts(desk, uuid);
  assert.equal(passes, starts, `the start of ${about}:\n${verdict}\n${stderr}`);
  return starts;
}

async function compareCreate(
  desk: CliHost,
  { flags }: Original,
  starts: boolean,
  about: string,
): Promise<void> {
  const { code, stdout, stderr } = await desk.sh(`virtx vm create twin ${flags} --dry-run`);
  assert.equal(code === 0, starts, `a create like ${about}:\n${stdout}${stderr}`);
}

async function compareRestore(
  desk: CliHost,
  { name }: Original,
  originalStarts: boolean,
  about: string,
): Promise<keyof Tally> {
  const restore = `virtx backup restore ${name} --name copy`;
  const dryRun = await desk.sh(`${restore} --dry-run`);
  const verified = await desk.sh(`virtx backup verify ${name}`);
  const said = `${dryRun.stderr}${verified.stdout}${verified.stderr}`;
  assert.equal(
    /would not restore|unrestorable/.test(said),
    dryRun.code !== 0,
    `verifying ${about}:\n${said}`,
  );
  assert.equal(verified.code, dryRun.code === 0 ? 0 : 1, `verifying ${about}:\n${said}`);
  if (dryRun.code !== 0) {
    assert.ok(!originalStarts, `the restore of ${about} is refused:\n${said}`);
    assert.match(said, /does not have UEFI firmware/, `only firmware has no substitute: ${about}`);
    return "unrestorable";
  }
  const restored = await desk.sh(`${restore} -q`);
  assert.equal(restored.code, 0, `the restore of ${about}:\n${restored.stderr}`);
  const { starts, stderr } = await libvirtStarts(desk, restored.stdout.trim());
  assert.ok(starts, `the restored ${about} does not start:\n${said}${stderr}`);
  const isSubstituted = /this host does not have/.test(dryRun.stderr);
  assert.equal(isSubstituted, !originalStarts, `the warnings about ${about}:\n${said}`);
  await desk.must("virtx vm delete copy --storage --now --yes");
  return isSubstituted ? "substituted" : "restored";
}
