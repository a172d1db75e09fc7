// SPDX-License-Identifier: GPL-2.0-or-later
/** The emulated machines of real hosts, by the lab's platform. */
import { cached, hashOf } from "../guest/image_cache.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";
import { armImage } from "./arm_image.ts";
import { labelledImage, type RealImage, realImage, storageImage } from "./real_image.ts";
import { labDirectory, type LabRecord } from "./state.ts";
import { unpackDebian } from "./unpacked_debian.ts";

export interface RealMachine {
  readonly image: RealImage;
  /** QEMU, with the arguments for the machine type and the CPU. */
  readonly emulator: readonly string[];
  /** Kernel parameters, in addition to those of all real hosts. */
  readonly parameters: readonly string[];
  /**
   * - `instructions`: the clock counts instructions if the host is alone. A guest under KVM hangs with that.
   * - `slow`: the clock runs at a fraction of real time.
   */
  readonly clock: "instructions" | "slow" | "real";
}

/**
 * Enough for Deno. With "max", Debian 13's kernel has locked up on QEMU 7.2. There is no nested KVM, because
 * a UEFI guest under it crashes that QEMU.
 */
const STOCK_CPU = "qemu64,+ssse3,+sse4.1,+sse4.2,+popcnt,+aes,+pclmulqdq,+rdtscp,-svm";

/** QEMU emulates AMD's virtualization. Every second host lacks features that the first one has. */
const KVM_CPU = "EPYC,+svm,+npt,+vgif,+svme-addr-chk";
const OLDER_KVM_CPU = `${KVM_CPU},-avx2,-bmi2,-sha-ni`;

/** Time limits that an emulated host with a guest misses, and services that only cost it time. */
const SLOW_SYSTEMD = [
  "nosoftlockup",
  "systemd.default_timeout_start_sec=15min",
  "systemd.default_device_timeout_sec=15min",
  "systemd.service_watchdogs=0",
  "systemd.getty_auto=0",
  ...["getty@tty1", "getty-static", "libvirt-guests", "nfs-blkmap", "systemd-logind"]
    .map((name) => `systemd.mask=${name}.service`),
];

/** Where hosts of the platforms `san` and `zfs` have an empty disk. */
export const SECOND_DISK = "/dev/disk/by-id/virtio-lun";
const SECOND_DISK_BYTES = 16 * 2 ** 30;

const EMULATOR_PACKAGES = ["qemu-system-x86", "qemu-system-arm"];

/**
 * Returns the machine of a host. What it needs is built once, and then cached.
 * @param index of the host in its lab
 */
export async function realMachine(lab: LabRecord, index: number, progress: Progress): Promise<RealMachine> {
  if (lab.platform === undefined) {
    return {
      image: await realImage(index, lab.sanlock ?? false, progress, lab.packages),
      emulator: ["qemu-system-x86_64", "-machine", "q35,accel=tcg", "-cpu", STOCK_CPU],
      parameters: ["console=ttyS0"],
      clock: "instructions",
    };
  }
  if (lab.platform === "arm64") {
    const machine = ["-machine", "virt,virtualization=on,gic-version=3", "-cpu", "cortex-a72"];
    return {
      image: await armImage(progress),
      emulator: [...await newerQemu("aarch64", progress), ...machine],
      parameters: ["console=ttyAMA0", "apparmor=0", "selinux=0", ...SLOW_SYSTEMD],
      clock: "real",
    };
  }
  if (lab.platform === "san" || lab.platform === "zfs") {
    const machine = ["-machine", "q35", "-cpu", STOCK_CPU, ...await secondDisk(lab, index)];
    return {
      image: await storageImage(progress),
      emulator: [...await newerQemu("x86_64", progress), ...machine],
      parameters: ["console=ttyS0", "lsm=yama", ...SLOW_SYSTEMD],
      clock: "slow",
    };
  }
  const cpu = index % 2 === 0 ? KVM_CPU : OLDER_KVM_CPU;
  // A test turns enforcement on after the lab's own setup. Debian's kernel ignores selinux=0.
  const security = lab.platform === "selinux" ? ["security=selinux", "enforcing=0"] : ["lsm=yama"];
  return {
    image: await labelledImage(progress),
    emulator: [...await newerQemu("x86_64", progress), "-machine", "q35", "-cpu", cpu],
    // libvirtd could start before udev has loaded KVM.
    parameters: ["console=ttyS0", "modules_load=kvm_amd", ...security, ...SLOW_SYSTEMD],
    clock: "slow",
  };
}

/** QEMU's arguments for {@link SECOND_DISK}. On a SAN, all hosts have the same one. */
async function secondDisk(lab: LabRecord, index: number): Promise<readonly string[]> {
  const path = `${labDirectory(lab.name)}/lun${lab.platform === "san" ? "" : index + 1}`;
  using file = await Deno.open(path, { create: true, write: true });
  await file.truncate(SECOND_DISK_BYTES);
  return [
    ...["-drive", `id=lun,if=none,file=${path},format=raw,file.locking=off,cache=unsafe`],
    // A high PCI slot keeps the system's disk first.
    ...["-device", "virtio-blk-pci,drive=lun,serial=lun,share-rw=on,addr=0x10"],
  ];
}

/** The command that runs Debian 13's QEMU with its own libraries, whichever QEMU this machine has. */
async function newerQemu(arch: string, progress: Progress): Promise<readonly string[]> {
  const name = `qemu-${await hashOf(EMULATOR_PACKAGES)}`;
  const root = await cached(`${ROOT}/.lab/cache/emulator`, name, async (work) => {
    await progress.step(
      "Emulator of real hosts: Debian 13's QEMU",
      () => unpackDebian({ arch: "amd64", packages: EMULATOR_PACKAGES }, `${work}/root`, `${work}/apt`),
    );
    return `${work}/root`;
  });
  const libraries = `${root}/usr/lib/x86_64-linux-gnu`;
  return [
    ...["env", `QEMU_MODULE_DIR=${libraries}/qemu`],
    ...[
      `${libraries}/ld-linux-x86-64.so.2`,
      "--library-path",
      libraries,
      `${root}/usr/bin/qemu-system-${arch}`,
    ],
    ...["-L", `${root}/usr/share/qemu`, "-L", `${root}/usr/share/seabios`],
    ...["-accel", "tcg,tb-size=1024"],
  ];
}
