// SPDX-License-Identifier: GPL-2.0-or-later
/** The columns of the matrix. Each VM has two disks with data. */
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { DATA_DISK } from "./jobs.ts";
import type { Site } from "./site.ts";
import { DISK_MIB, emptyDisk, newName, Subject } from "./subject.ts";

const PATIENCE_MS = 120_000;
const LIBVIRT_IMAGES = "/var/lib/libvirt/images";
const UEFI = "--firmware uefi --tpm --memory 128MiB";
const NEVER = "--schedule '0 0 29 2 *'";

async function insist(vm: Subject, args: string): Promise<void> {
  let failure: unknown;
  await until(args, () => vm.virtx(args).then(() => true, (error) => void (failure = error)), PATIENCE_MS)
    .catch(() => Promise.reject(failure));
}

/** @param options for each of the two disks */
async function create(site: Site, isRunning: boolean, flags = "", options = ["", ""]): Promise<Subject> {
  const [host] = site.hosts;
  const disks = `--disk size=${DISK_MIB}MiB${options[0]} --disk ${DATA_DISK}${options[1]}`;
  const memory = flags.includes("--memory") ? "" : " --memory 64MiB";
  const line = `vm create -q --name ${newName("vm")} --host ${host} --cpu-model maximum${memory} ${disks}`;
  const { code, stdout, stderr } = await site.virtx(host, `${line} ${flags}`.trim());
  assert.equal(code, 0, stderr);
  const vm = new Subject(site, stdout.trim(), [emptyDisk(), emptyDisk()]);
  if (flags.includes(UEFI)) await vm.initializeUefi(isRunning);
  await vm.setRunning(isRunning);
  await vm.write();
  return vm;
}

async function inPool(site: Site, isRunning: boolean, pool: string): Promise<Subject> {
  const diskOptions = `,pool=${pool}`;
  return Object.assign(await create(site, isRunning, "", [diskOptions, diskOptions]), { diskOptions });
}

async function linked(site: Site, isRunning: boolean, flags = ""): Promise<Subject> {
  const image = newName("image");
  const file = `/vms/ds/${image}.qcow2`;
  await site.shell(
    site.hosts[0],
    `qemu-img create -f qcow2 ${file} ${DISK_MIB}M; qemu-io -c 'write -P 255 0 512' ${file}
    virtx image add ${image} ${file}`,
  );
  const vm = await create(site, isRunning, `--image ${image} --linked ${flags}`);
  vm.content[0]?.fill(255, 0, 512);
  return vm;
}

/** A guest that runs is adopted without a restart. */
async function adopted(site: Site, isRunning: boolean): Promise<Subject> {
  const name = newName("old");
  const vm = new Subject(site, crypto.randomUUID(), [emptyDisk(), emptyDisk()]);
  const disk = (
    target: string,
    bus: string,
  ) => `<disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>
      <source file='${LIBVIRT_IMAGES}/${name}-${target}.qcow2'/><target dev='${target}' bus='${bus}'/></disk>`;
  const xml = `<domain type='qemu'><name>${name}</name><uuid>${vm.uuid}</uuid><memory unit='MiB'>64</memory>
    <os><type arch='x86_64' machine='pc'>hvm</type></os><cpu mode='maximum'/><features><acpi/></features>
    <devices>${disk("vda", "virtio")}${disk("sda", "scsi")}<controller type='scsi' model='virtio-scsi'/>
    </devices></domain>`;
  await site.shell(
    vm.host,
    `mkdir -p ${LIBVIRT_IMAGES}
    for to in vda sda; do qemu-img create -f qcow2 ${LIBVIRT_IMAGES}/${name}-$to.qcow2 ${DISK_MIB}M; done
    echo "${xml}" | virsh define /dev/stdin
    ${isRunning ? `virsh start ${name}` : ""}`,
  );
  Object.assign(vm, { isRunning, isLocal: true });
  await vm.write();
  await insist(vm, "vm get VM");
  for (const host of site.hosts) {
    await site.shell(
      host,
      `mkdir -p ${LIBVIRT_IMAGES}; virtx storage adopt ${LIBVIRT_IMAGES} --host ${host} --yes`,
    );
  }
  await vm.virtx("vm import VM --yes");
  return vm;
}

async function withSnapshots(vm: Subject): Promise<Subject> {
  await vm.snapshot();
  await vm.snapshot();
  return vm;
}

async function withHa(vm: Subject): Promise<Subject> {
  await insist(vm, "ha enable VM --accept-no-watchdog");
  vm.invariants.push(async () => {
    const isListed = async () => (await vm.virtx("ha status -o json")).includes(vm.uuid) || undefined;
    await until("HA to list it", isListed, PATIENCE_MS);
  });
  return vm;
}

async function withReplica(vm: Subject): Promise<Subject> {
  const remote = vm.site.remote ?? assert.fail();
  await vm.replicate();
  await vm.virtx("replica sync VM");
  vm.invariants.push(async () => {
    await vm.virtx("replica sync VM");
    await vm.requireIn(remote.host, () => remote.disks(vm.uuid));
  });
  return vm;
}

export const KINDS = {
  "with snapshots": async (site, isRunning) => await withSnapshots(await create(site, isRunning)),
  "linked": linked,
  "raw": (site, isRunning) =>
    create(site, isRunning, "", [0, 1].map(() => `,path=/vms/ds/${newName("d")}.raw`)),
  "adopted": adopted,
  "UEFI with TPM": (site, isRunning) => create(site, isRunning, UEFI),
  "HA": async (site, isRunning) => await withHa(await create(site, isRunning)),
  "replicated": async (site, isRunning) => await withReplica(await create(site, isRunning)),
  "RBD": (site, isRunning) => inPool(site, isRunning, "vms"),
  "LVM": (site, isRunning) => inPool(site, isRunning, "san"),
} satisfies Record<string, (site: Site, isRunning: boolean) => Promise<Subject>>;

export type Kind = keyof typeof KINDS;

/** A running VM of all kinds that go together, with a backup job and a snapshot job. */
export async function withEverything(site: Site): Promise<Subject> {
  const vm = await linked(site, true, UEFI);
  await vm.virtx(`backup job set nightly --all ${NEVER} --pool /vms`);
  await vm.virtx(`snapshot job set hourly --vm VM ${NEVER}`);
  return await withReplica(await withHa(await withSnapshots(vm)));
}
