// SPDX-License-Identifier: GPL-2.0-or-later
import { type GuestCapabilities, parseCapabilities, parseDomainCapabilities } from "../../domain_xml/mod.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { affectedVersions, hasDefect } from "../../model/engine_defects.ts";
import { hasFeature } from "../../model/engine_features.ts";
import { NetType } from "../../model/enums.ts";
import { orRefusal, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import { dotted } from "../../model/version_number.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import type { ObstacleCode, Obstacles } from "./migration_obstacles.ts";
import { type HostOffers, learnOffer } from "../../libvirt/host_offers.ts";
import { type HardwareLack, hardwareLacks, lackMessage } from "../../model/definition/host_offer.ts";

/** The libvirt that is asked whether it can run a VM: this host's, or another host's. */
export type AskedLibvirt =
  & Pick<
    Hypervisor,
    | "capabilities"
    | "domains"
    | "hypervisorVersion"
    | "domainCapabilities"
    | "compareCpu"
    | "activeNetworks"
    | "requireObject"
  >
  & {
    /** Only known for this host's. */
    readonly libvirtVersion?: number;
    readonly offers?: Pick<HostOffers, "current" | "lacks">;
  };

/**
 * Why libvirt on the target cannot run a VM. The messages are from the point of view of the target.
 * @throws VirtxError if it is away
 */
export async function checkLibvirt(
  libvirt: AskedLibvirt,
  request: TargetCheck,
  obstacles: Obstacles,
): Promise<void> {
  const guest = await platform(libvirt, request, obstacles);
  const version = libvirt.libvirtVersion;
  if (request.postCopy && version !== undefined && hasDefect("libvirt_postcopy_resume", version)) {
    obstacles.warn(
      "postcopy_resume",
      msg`libvirt ${
        safe(dotted(version))
      } cannot resume post-copy after a network failure, unless the fix was backported`,
    );
  }
  await Promise.all([
    unique(libvirt, request, obstacles),
    guest && machineAndProcessor(libvirt, request, guest, obstacles),
    networks(libvirt, request, obstacles),
    objects(libvirt, request, obstacles),
  ]);
}

/** Checks whether the host can run this kind of guest, and returns its capabilities. */
async function platform(
  libvirt: AskedLibvirt,
  request: TargetCheck,
  obstacles: Obstacles,
): Promise<GuestCapabilities | undefined> {
  const { arch, domainType } = request;
  const { guests } = parseCapabilities(await libvirt.capabilities());
  const guest = guests.find((candidate) => candidate.arch === arch);
  if (guest === undefined) {
    obstacles.require(false, "arch", msg`guests of architecture ${safe(arch)} cannot run here`);
    return undefined;
  }
  const typed = obstacles.require(
    guest.domainTypes.includes(domainType),
    "domain_type",
    msg`domains of type ${domainType} cannot run here, but ${safe(guest.domainTypes.join(", "))}`,
  );
  const lacks = await lackingHardware(libvirt, request, request.emulator || guest.emulator);
  for (const lack of lacks) obstacles.require(false, LACK_CODES[lack.kind] ?? "lacking", lackMessage(lack));
  return typed && lacks.every(({ kind }) => kind !== "machine") ? guest : undefined;
}

const LACK_CODES: Readonly<Record<string, ObstacleCode>> = {
  machine: "machine",
  firmware: "firmware",
  loader: "firmware",
};

async function lackingHardware(
  libvirt: AskedLibvirt,
  { arch, machine, parts = [] }: TargetCheck,
  emulator: string,
): Promise<readonly HardwareLack[]> {
  if (machine === "") return []; // libvirt's test driver
  const needs = { arch, emulator, machine, parts };
  const own = await libvirt.offers?.current();
  if (libvirt.offers && own?.arch === arch && own.emulator === emulator) {
    return await libvirt.offers.lacks(needs);
  }
  return hardwareLacks(needs, await learnOffer(libvirt, { arch, emulator }));
}

async function unique(
  libvirt: AskedLibvirt,
  { vm, name }: TargetCheck,
  obstacles: Obstacles,
): Promise<void> {
  const known = await libvirt.domains();
  const namesake = known.find((other) => other.uuid !== vm && other.name === name);
  obstacles.require(
    namesake === undefined,
    "defined",
    msg`libvirt here has another VM of the name "${name}" (${namesake?.uuid}); rename one of them (virsh domrename)`,
  );
  obstacles.require(known.every(({ uuid }) => uuid !== vm), "defined", msg`the VM is known to libvirt here`);
}

/** Checks QEMU's version, the number of vCPUs and the processor. */
async function machineAndProcessor(
  libvirt: AskedLibvirt,
  request: TargetCheck,
  guest: GuestCapabilities,
  obstacles: Obstacles,
): Promise<void> {
  const { arch, machine, domainType, emulator, live, cpu } = request;
  if (machine === "") return; // libvirt's test driver, which knows neither machine types nor processors
  if (live) {
    const qemu = await libvirt.hypervisorVersion();
    const gainsFlags = hasFeature("qemu_topology_flags", qemu) &&
      !hasFeature("qemu_topology_flags", request.qemuVersion);
    const mayRefuse = hasDefect("libvirt_topology_flags", libvirt.libvirtVersion ?? 0);
    // QEMU supports this if the machine type is the same, but it is tested less.
    if (minor(qemu) < minor(request.qemuVersion)) {
      obstacles.warn(
        "qemu_version",
        msg`QEMU ${safe(dotted(qemu))} is older than ${safe(dotted(request.qemuVersion))}`,
      );
    } else if (gainsFlags && mayRefuse && arch === "x86_64" && isMulticore(cpu)) {
      // Only a warning, because a distribution may backport libvirt's fix.
      obstacles.warn(
        "qemu_version",
        msg`with QEMU 10, ${
          safe(affectedVersions("libvirt_topology_flags"))
        } refuses multi-core guests of an older
          QEMU ("extra features: ht"); if that happens, stop the VM to move it`,
      );
    }
  }
  const kind = { arch, machine, virttype: domainType, emulator: emulator || guest.emulator };
  const offered = await orRefusal(libvirt.domainCapabilities(kind));
  if (typeof offered !== "string") {
    obstacles.require(false, "emulator", msg`${safe(kind.emulator)}: ${offered.detail}`);
    return;
  }
  const { maxVcpus } = parseDomainCapabilities(offered);
  obstacles.require(
    maxVcpus === 0 || request.vcpus <= maxVcpus,
    "vcpus",
    msg`${request.vcpus} virtual CPUs are more than ${safe(machine)} can have here: ${maxVcpus}`,
  );
  if (cpu === "") return;
  const comparison = await orRefusal(libvirt.compareCpu(cpu, kind));
  const reason = comparison instanceof VirtxError
    ? comparison.detail
    : comparison.verdict === "incompatible"
    ? comparison.reason
    : undefined;
  obstacles.require(reason === undefined, "cpu", reason ?? "");
}

/** Whether a `<cpu>` has several vCPUs in a socket. */
function isMulticore(cpu: string): boolean {
  return /<topology [^>]*\b(?:dies|cores|threads)=.(?!1\b)/.test(cpu);
}

async function networks(libvirt: AskedLibvirt, { nets }: TargetCheck, obstacles: Obstacles): Promise<void> {
  const wanted = nets.filter(({ nettype }) => nettype === NetType.network);
  const active = wanted.length > 0 ? await libvirt.activeNetworks() : [];
  for (const { name } of wanted) {
    obstacles.require(active.includes(name), "network", msg`network "${name}" is not active here`);
  }
}

/** The definition of a VM does not contain them, and libvirt only looks for them when the guest starts. */
async function objects(libvirt: AskedLibvirt, request: TargetCheck, obstacles: Obstacles): Promise<void> {
  for (const object of request.objects ?? []) {
    const refusal = await orRefusal(libvirt.requireObject(object).then(() => undefined));
    if (refusal === undefined) continue;
    const command = DEFINING.find(([kind]) => object.kind.endsWith(kind))?.[1] ?? "virsh";
    obstacles.require(false, "object", msg`${refusal.detail}; define it here first (${safe(command)})`);
  }
}

/** How to define each kind of object, by the last word of the kind. */
const DEFINING = [
  ["secret", "virsh secret-define, secret-set-value"],
  ["filter", "virsh nwfilter-define"],
  ["pool", "virsh pool-define, pool-start"],
] as const;

/** QEMU's version without the patch level, which does not matter for compatibility. */
function minor(version: number): number {
  return Math.trunc(version / 1_000);
}
