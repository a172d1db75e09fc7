// SPDX-License-Identifier: GPL-2.0-or-later
import { type CpuModel, cpuModelXml, readCpuModel } from "../../domain_xml/host/cpu_model.ts";
import { settingsIn } from "../../domain_xml/host/unknown_settings.ts";
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { tpmVersion } from "../../domain_xml/copies/left_behind.ts";
import {
  parseDomainCapabilities,
  parseDomainXml,
  parsePlatform,
  type Platform,
} from "../../domain_xml/mod.ts";
import { inheritsInvariantTsc, INVARIANT_TSC } from "../../domain_xml/migration_blockers.ts";
import { hasDeletionProtection } from "../../domain_xml/deletion_protection.ts";
import { allowsFreeze } from "../../domain_xml/fs_freeze.ts";
import { needsInXml, platformNeedsInXml } from "../../domain_xml/checks/needs.ts";
import { unknownFileTies } from "../../domain_xml/platform.ts";
import { readXml } from "../../domain_xml/xml/read.ts";
import type { KeptState } from "../../libvirt/bindings/domain.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { DiskDevice, Firmware } from "../../model/enums.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { countedMiB } from "../../model/hardware.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { installedGnutls, rekeysSafely } from "../../libvirt/migration/gnutls.ts";
import { seedPath } from "../../model/paths.ts";
import {
  COPIES_NEED,
  isAboutQemu,
  NO_FREEZE_NEED,
  PROTECTION_NEED,
  SNAPSHOT_COPIES_NEED,
  TPM_NEED,
  WHOLE_COPIES_NEED,
} from "../../model/definition/needs.ts";
import { hasFeature } from "../../model/engine_features.ts";
import { managedNicsIn } from "../../host/nics.ts";
import { allDisks, isWritten, vcpus } from "../../model/vm.ts";
import { readIfAny } from "../../posix/read_if_any.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { leaseSetting, whyLocksFail } from "../leases/lease_plan.ts";
import { disksOf } from "../ownership/registered_disks.ts";
import { Seed } from "../guest/seed.ts";
import { localVariables } from "../../domain_xml/copies/variables.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import { localDisksIn, measureLocalDisks } from "./disk_copies.ts";
import { diskPlaces } from "./disk_places.ts";
import { readStreams } from "../../domain_xml/copies/streams.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";
import { isMirrored, type LocalFile } from "../../model/storage/local_file.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { hardwareNeedsInXml, PARTS_MAX } from "../../domain_xml/checks/hardware_needs.ts";

/** The description of a VM with which other hosts are asked to take it. */
export interface MigrationRequest {
  readonly check: TargetCheck;
  /**
   * Whether the VM writes to a disk that QEMU's image locks do not protect against a second QEMU on another
   * host.
   */
  readonly unlocked: boolean;
  /** Its disks that cannot be compared between the hosts; see {@link diskPlaces}. */
  readonly unseen: readonly string[];
  /** Its disks in local pools that are copied along, and the paths of those that are not. */
  readonly copied: readonly LocalFile[];
  readonly uncopied: readonly string[];
  /** Why it cannot leave this host, one text for each reason. */
  readonly bound: readonly MessageLike[];
  /** Whether libvirt starts it with its host. */
  readonly autostart: boolean;
}

/**
 * Describes a VM of this host for checks by others: a running VM as it runs, others by their definition.
 *
 * @param definition the inactive XML
 * @throws VirtxError the error of libvirt or of the storage: a VM whose disks this host cannot read stays
 */
export async function describeForTarget(
  o: {
    readonly hypervisor: Hypervisor;
    readonly storage: Pick<Storage, "disks" | "id" | "layers" | "leases" | "paths" | "pools" | "variables">;
  },
  uuid: string,
  definition: string,
  live: boolean,
  copiesDisks = false,
): Promise<MigrationRequest> {
  const { hypervisor, storage } = o;
  const xml = live ? await hypervisor.liveXml(uuid) : definition;
  const { def } = parseDomainXml(xml);
  const platform = parsePlatform(xml);
  const disks = allDisks(def).filter(({ path }) => path !== "");
  // What a guest only gets at its next start has to be on the target as well.
  const next = live ? parseDomainXml(definition).def : def;
  const files = allDisks(next).filter(({ path, device }) =>
    device === DiskDevice.disk && diskRef(path).inFilePool
  );
  const nets = [...def.nets, ...next.nets.filter(({ name }) => def.nets.every((net) => net.name !== name))];
  const named = new Set([...disks, ...files].map(({ path }) => path));
  const copied = copiesDisks
    ? await measureLocalDisks(
      storage,
      xml,
      definition,
      def,
      live ? { isScanSafe: await hypervisor.mirrorSafety.isProven(uuid, xml) } : undefined,
    )
    : [];
  for (const { path } of copied) named.delete(path);
  const { comparable, unseen } = await diskPlaces(o, [...named], platform);
  const paths = [...comparable, ...(Seed.isAttached(uuid, xml) ? [seedPath(uuid)] : [])];
  const [version, cpu, kept, variables, identified] = await Promise.all([
    qemuVersion(hypervisor),
    processorOf(hypervisor, platform, live),
    hypervisor.kept(uuid),
    live ? undefined : tiedVariables(storage, xml),
    identities(storage, def.name, paths),
  ]);
  // A guest lists all features of its CPU, and those are compared anyway.
  const ofGuest = live ? needsInXml(xml).filter((need) => !need.startsWith("feature:")) : [];
  const tpm = live ? undefined : tpmVersion(xml);
  const needs = [
    ...copied.every(isMirrored) ? [] : [SNAPSHOT_COPIES_NEED],
    ...copied.some(({ isCopiedWhole }) => isCopiedWhole) && hasFeature("qemu_sparse_mirror", version)
      ? [WHOLE_COPIES_NEED]
      : [],
    ...tpm ? [TPM_NEED] : [],
    ...hasDeletionProtection(definition) ? [PROTECTION_NEED] : [],
    ...allowsFreeze(definition) ? [] : [NO_FREEZE_NEED],
    ...new Set([...copied.length > 0 ? [COPIES_NEED] : [], ...ofGuest, ...needsInXml(definition)]),
  ];
  const described = platformNeedsInXml(xml);
  // Firewall groups change without the guest, so the definition has the latest, if it still has the NIC.
  const nics = (live ? managedNicsIn(xml) : []).map(({ extra_ips: _extra, guest_ips: _guest, ...nic }) => ({
    ...nic,
    firewall: managedNicsIn(definition).find(({ mac, network }) => mac === nic.mac && network === nic.network)
      ?.firewall ?? nic.firewall,
  }));
  const countsOnLocks = live && !isGuarded(xml) && await storage.leases.areUsed() &&
    leaseSetting(uuid, definition) !== "no" && whyLocksFail(xml, storage.paths) === undefined;
  return {
    check: {
      vm: uuid,
      name: platform.name,
      live,
      arch: platform.arch,
      domainType: platform.domainType,
      machine: platform.machine,
      emulator: platform.emulator,
      qemuVersion: version,
      libvirt: { version: hypervisor.libvirtVersion, settings: settingsIn(definition) },
      uefi: def.firmware === Firmware.uefi,
      vcpus: vcpus(def.cpudef),
      memoryMiB: countedMiB(def),
      hugepages: def.memory.hp,
      cpu,
      disks: identified,
      ...(copied.length > 0 && { copies: copied.map(({ path, neededMiB }) => ({ path, neededMiB })) }),
      parts: [...new Set([xml, definition].flatMap((one) => hardwareNeedsInXml(one).parts))].slice(
        0,
        PARTS_MAX,
      ),
      objects: platform.objects,
      nets: nets.filter((net) => !isKeptNet(net)).map(({ name, nettype }) => ({ name, nettype })),
      ...(nics.length > 0 && { nics }),
      ...(isGuarded(xml) && { leases: true }),
      ...(countsOnLocks && { lockedFiles: disksOf(xml) }),
      ...(tpm && { tpm }),
      ...(live && hypervisor.migrations.areEncrypted && {
        tls: {
          rekeys: rekeysSafely(installedGnutls(), hypervisor.qemuStarted(platform.name)),
          memoryMiB: def.memory.total,
        },
      }),
      ...(needs.length > 0 && { needs }),
      platform: platformNeedsInXml(definition).filter((need) =>
        !isAboutQemu(need) || !described.includes(need)
      ),
      storage: tpm || paths.some((path) => diskRef(path).inFilePool) ? storage.id : undefined,
    },
    bound: [
      ...platform.bound,
      ...unknownFileTies(readXml(definition, "domain", "kept")).filter((tie) =>
        !platform.bound.includes(tie)
      ),
      ...live ? platform.unmovable : platform.local,
      ...live ? await inheritedBlockers(hypervisor, platform, xml) : [],
      ...keptHere(kept),
      ...readStreams(definition).streams.filter(({ base }) => storage.pools.isLocal(base)).map(({ path }) =>
        `data of disk "${path}" that is still being copied from a local pool; let that finish first`
      ),
      ...Object.keys(retainedIn(definition)).filter((path) => !copiesDisks && storage.pools.isLocal(path))
        .map((path) => msg`snapshots of disk "${path}" in a local pool; delete them first, or migrate it with
            [virtx vm migrate --copy-disks]`),
      ...live
        ? await unsharedForLibvirt(
          storage,
          disks.filter(isWritten).map(({ path }) => path).filter((path) => named.has(path)),
        )
        : [],
      ...variables ? [variables] : [],
    ],
    unseen,
    copied,
    uncopied: copiesDisks ? [] : localDisksIn(storage, xml),
    autostart: kept.autostart,
    // Only files that both hosts open have those locks. What is neither a file nor a device has no path in
    // the model.
    unlocked: copied.length > 0 ||
      disks.some(({ path, device }) => device !== DiskDevice.cdrom && diskRef(path).lock !== "image"),
  };
}

/** Identifies the disks of a VM for other hosts. The errors name the VM, which the storage does not know. */
async function identities(
  storage: Pick<Storage, "disks" | "variables">,
  vm: string,
  paths: readonly string[],
) {
  try {
    return await Promise.all(paths.map(async (path) => ({ path, ...await storage.disks.identify(path) })));
  } catch (error) {
    throw VirtxError.wrap(error, msg`Cannot migrate VM "${vm}"`);
  }
}

/** The disks for which libvirt would refuse a live migration as unsafe, although both hosts have them. */
async function unsharedForLibvirt(
  { paths }: Pick<Storage, "paths">,
  disks: readonly string[],
): Promise<readonly string[]> {
  const reasons = disks.flatMap((path) => {
    const type = diskRef(path).medium === "file" && paths.typeUnknownToLibvirt(path);
    const way = "use the kernel's client, set shared_filesystems in qemu.conf, or stop it first";
    return type ? `disk "${path}" on ${type}, which libvirt does not take for shared; ${way}` : [];
  });
  const settings = reasons.length > 0 && await readIfAny("/etc/libvirt/qemu.conf");
  return /^\s*shared_filesystems\s*=/m.test(settings || "") ? [] : reasons;
}

/** Why the UEFI variables of a VM that is off cannot be moved, or undefined if they can. */
async function tiedVariables(storage: Pick<Storage, "variables">, xml: string): Promise<string | undefined> {
  const file = localVariables(xml);
  return file === undefined ? undefined : await storage.variables.objection(file);
}

/** State that libvirt would leave behind, or that prevents a migration. */
function keptHere({ autostartOnce, managedSave, snapshots, checkpoints }: KeptState): string[] {
  return [
    ...autostartOnce
      ? ["an order to start with this host once; take that back first (virsh autostart --once --disable)"]
      : [],
    ...managedSave ? ["a managed save image; start it first, or drop that (virsh managedsave-remove)"] : [],
    ...snapshots > 0
      ? [
        `snapshots (${snapshots}), which libvirt keeps on this host; delete them first (virsh snapshot-delete)`,
      ]
      : [],
    ...checkpoints > 0
      ? [
        `checkpoints (${checkpoints}), which libvirt keeps on this host; delete them first (virsh checkpoint-delete)`,
      ]
      : [],
  ];
}

/**
 * The processor features that the target needs. A named model always has to be supported, and so does the
 * model that libvirt recorded for "host-model" in a running guest. In the other modes a running guest needs
 * all that KVM offers here. An emulated processor comes from QEMU, whose versions are compared instead.
 */
export async function processorOf(
  hypervisor: Hypervisor,
  platform: Platform,
  live: boolean,
): Promise<string> {
  const { cpu, cpuMode, domainType } = platform;
  if (cpuMode === "custom") return cpu;
  if (!live || domainType !== "kvm" || cpu === "") return "";
  const hostCpu = await hostCpuFor(hypervisor, platform);
  if (hostCpu === undefined) return "";
  const { removed } = readCpuModel(readXml(cpu, "cpu"));
  // QEMU withholds invtsc from a migratable guest.
  const added = hostCpu.added.filter((name) => name !== "invtsc");
  return cpuModelXml({ ...hostCpu, added, removed: [...hostCpu.removed, ...removed] });
}

/** What prevents the migration of a guest that has asked for all features of this host's CPU. */
async function inheritedBlockers(hypervisor: Hypervisor, platform: Platform, xml: string): Promise<string[]> {
  if (!inheritsInvariantTsc(readXml(xml, "domain", "kept"))) return [];
  const hostCpu = await hostCpuFor(hypervisor, platform);
  return hostCpu?.added.includes("invtsc") ? [`${INVARIANT_TSC}; stop the VM and migrate it cold`] : [];
}

async function hostCpuFor(hypervisor: Hypervisor, platform: Platform): Promise<CpuModel | undefined> {
  const { arch, machine, emulator, domainType: virttype } = platform;
  return parseDomainCapabilities(await hypervisor.domainCapabilities({ arch, machine, emulator, virttype }))
    .hostCpu;
}

/** libvirt's test driver returns a version too. If a driver does not, the oldest one is assumed. */
async function qemuVersion(hypervisor: Hypervisor): Promise<number> {
  return await hypervisor.hypervisorVersion().catch(ignoring("refused")) ?? 0;
}
