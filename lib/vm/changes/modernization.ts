// SPDX-License-Identifier: GPL-2.0-or-later
import { XmlDocument } from "../../domain_xml/xml/document.ts";
import { withGenid } from "../../domain_xml/copies/fresh_ids.ts";
import { hasPinnedTpm } from "../../domain_xml/copies/left_behind.ts";
import { machineInXml, withMachine } from "../../domain_xml/machine.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { hasListeningScreen, withClosedScreens } from "../../domain_xml/devices/screens.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import {
  shortcomings,
  STANDARD_DEVICES,
  withDevice,
  withRootPorts,
} from "../../domain_xml/devices/standard_devices.ts";
import { throttledWithThread, withoutThrottledThreads } from "../../domain_xml/threadless.ts";
import { readXml } from "../../domain_xml/xml/read.ts";
import { writeTuning } from "../../domain_xml/tuning.ts";
import { localVariables, variablesFile, withVariablesFile } from "../../domain_xml/copies/variables.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { chipsetOf, machineVersion, resolveMachine } from "../../model/cluster/machine_type.ts";
import { variablesPath } from "../../model/paths.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { Variables } from "./variables.ts";
import { canUseKvm, isEmulated, withKvm } from "../../domain_xml/acceleration.ts";
import { isWindows } from "../../model/definition/os_profile.ts";
import type { Step } from "./modernization_step.ts";

/** What the steps work with. */
export interface StepParts {
  readonly hypervisor: Pick<Hypervisor, "isActive" | "liveXml" | "kept">;
  readonly platform: Pick<ClusterPlatform, "context">;
  readonly storage: Pick<Storage, "variables">;
  readonly variables: Pick<Variables, "putAway">;
}

type Steps = readonly Step[];

/** Each returns the steps that the VM needs. A new kind of step is one more entry. */
const STEPS: readonly ((parts: StepParts, vm: string, xml: string) => Promise<Steps> | Steps)[] = [
  useKvm,
  shareVariables,
  addDevices,
  addGenerationId,
  closeScreens,
  upgradeMachine,
  tune,
  dropThrottledThreads,
];

const TUNED_ELEMENTS = {
  disk: "disk AIO",
  interface: "NIC queues",
  memballoon: "free page reporting",
  features: "Hyper-V enlightenments",
  clock: "timers",
} as const;

/** The steps that a VM of this host needs. */
export async function stepsFor(parts: StepParts, vm: string, xml: string): Promise<readonly Step[]> {
  return (await Promise.all(STEPS.map((find) => find(parts, vm, xml)))).flat();
}

/** The steps that give a VM Microsoft's Secure Boot CAs. Only shared variables can be replaced safely. */
export async function enrollmentSteps(parts: StepParts, vm: string, xml: string): Promise<readonly Step[]> {
  const step = await (await import("./secure_boot.ts")).enrollmentStep(parts.storage, xml);
  if (step === undefined) return [];
  const sharing = await shareVariables(parts, vm, xml);
  const obstacle = sharing.length > 0 || variablesFile(xml) === variablesPath(vm)
    ? step.obstacle
    : `move its UEFI variables to ${variablesPath(vm)} first (virsh edit)`;
  return [...sharing, { ...step, obstacle }];
}

/** What stays on the VM's host, whatever steps are taken. */
export function leftAsItIs(xml: string): readonly string[] {
  return hasPinnedTpm(xml)
    ? ["the state of its TPM stays on its host, so high availability can only restart it there"]
    : [];
}

/** Memory snapshots stay usable: a guest resumes from one with the XML that it had, and so emulated. */
async function useKvm({ platform }: StepParts, _vm: string, xml: string): Promise<Steps> {
  if (!isEmulated(xml)) return [];
  const context = await platform.context(parseDomainXml(xml).def.firmware);
  if (!canUseKvm(xml, context)) return [];
  return [{
    name: "kvm",
    what: "run it with KVM instead of emulation",
    edit: (xml) => withKvm(xml, context),
  }];
}

async function shareVariables(
  { hypervisor, storage, variables }: StepParts,
  vm: string,
  xml: string,
): Promise<Steps> {
  const file = localVariables(xml);
  if (file === undefined) return [];
  const objection = await storage.variables.objection(file);
  const hasSnapshots = (await hypervisor.kept(vm)).snapshots > 0;
  return [{
    name: "uefi_variables",
    needsOff: true,
    what: `move its UEFI variables from ${file} to ${variablesPath(vm)}`,
    obstacle: objection !== undefined
      ? `it has ${objection}`
      : hasSnapshots
      ? `its snapshots name the old file of its UEFI variables; delete them first (virsh snapshot-list ${vm})`
      : undefined,
    edit: (xml) => withVariablesFile(xml, variablesPath(vm)),
    prepare: () => storage.variables.adopt(vm, file),
    async verify() {
      // Such a guest writes to the old file, so the copy would be outdated.
      if (await hypervisor.isActive(vm) && localVariables(await hypervisor.liveXml(vm)) !== undefined) {
        throw new VirtxError("conflict", msg`other tools have started it meanwhile; stop it first`);
      }
    },
    tidy: () => variables.putAway(vm, file),
  }];
}

/** A pinned version stays. So does that of Windows, which may take its NICs and disks for new ones. */
async function upgradeMachine({ platform }: StepParts, _vm: string, xml: string): Promise<Steps> {
  const { def } = parseDomainXml(xml), machine = machineInXml(xml) ?? "";
  if (
    machineVersion(machine) === 0 || def.machine === machine || isWindows(def.os) || /<hyperv\b/.test(xml)
  ) return [];
  if (hasMemorySnapshots(xml)) return [];
  const newest = resolveMachine(chipsetOf(machine), (await platform.context(def.firmware)).clusterMachines);
  if (machineVersion(newest) <= machineVersion(machine)) return [];
  const what = `upgrade its machine type from ${machine} to ${newest}`;
  return [{ name: "machine", what, edit: (xml) => withMachine(xml, newest) }];
}

async function tune({ platform }: StepParts, _vm: string, xml: string): Promise<Steps> {
  if (hasMemorySnapshots(xml)) return [];
  const { def } = parseDomainXml(xml), context = await platform.context(def.firmware);
  const tuned = (xml: string): XmlDocument => {
    const document = XmlDocument.parse(xml, "domain");
    writeTuning(document.root, def, context);
    return document;
  };
  // An earlier step adds a missing balloon.
  const base = shortcomings(xml).devices.includes("balloon") ? withDevice(xml, "balloon") : xml;
  const [before, after] = [XmlDocument.parse(base, "domain"), tuned(base)].map((
    { root },
  ) => [...root.children, ...root.child("devices")?.children ?? []]);
  const gains = Object.entries(TUNED_ELEMENTS).filter(([name]) =>
    after?.some((node) =>
      node.name === name && !before?.some((old) => old.name === name && old.print() === node.print())
    )
  ).map(([, words]) => words);
  if (gains.length === 0) return [];
  return [{ name: "performance", what: `tune ${gains.join(", ")}`, edit: (xml) => tuned(xml).print() }];
}

/** The disk then is as virtxd would create it, so no setting changes. Memory snapshots stay usable. */
function dropThrottledThreads(_parts: StepParts, _vm: string, xml: string): Steps {
  if (throttledWithThread(readXml(xml, "domain")).length === 0) return [];
  const what =
    "take the I/O thread from its virtio-blk disks with a limit, with which a backup can crash QEMU";
  return [{ name: "throttled_disks", what, edit: withoutThrottledThreads }];
}

/** A saved memory only fits the machine that it was saved from. */
function hasMemorySnapshots(xml: string): boolean {
  return readTree(xml).snapshots.some(({ consistency }) => consistency === "memory");
}

async function addGenerationId({ platform }: StepParts, _vm: string, xml: string): Promise<Steps> {
  const { def } = parseDomainXml(xml);
  if (!isWindows(def.os) || def.genid !== "") return [];
  const context = await platform.context(def.firmware);
  if (context.capabilities?.genid === false) return [];
  // Chosen here, so that the registry and libvirt get the same one.
  const genid = crypto.randomUUID();
  return [{
    name: "genid",
    what: "add a generation ID, by which Windows notices a revert or a restore",
    edit: (xml) => withGenid(xml, genid),
  }];
}

function closeScreens(_parts: StepParts, _vm: string, xml: string): Steps {
  const what = "close the port or socket of its VNC console, which then only virtxd and libvirt reach";
  return hasListeningScreen(xml) ? [{ name: "screen", what, edit: withClosedScreens }] : [];
}

function addDevices(_parts: StepParts, _vm: string, xml: string): Steps {
  const { devices, ports } = shortcomings(xml);
  const slots = { name: "pci_slots", what: "add PCI slots, for devices that are plugged in while it runs" };
  return [
    ...devices.map((name): Step => {
      return { name, what: `add ${STANDARD_DEVICES[name].what}`, edit: (xml) => withDevice(xml, name) };
    }),
    ...ports > 0 ? [{ ...slots, edit: (xml: string) => withRootPorts(xml, ports) }] : [],
  ];
}
