// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { VirtxError } from "../model/error.ts";
import { IMAGES_ROOT } from "../model/paths.ts";
import { installCommand, serfAdvice, startLibvirtCommand } from "../posix/distribution.ts";
import { Libc } from "../posix/libc.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { reasonOf } from "../posix/reason.ts";
import { isRoot, ownAddresses } from "../posix/this_machine.ts";
import { unbracketed } from "../std/address.ts";
import { awaitedLater } from "../std/background.ts";
import { parseIfJson } from "../std/json.ts";
import { delay } from "../std/delay.ts";
import { settlesWithin } from "../std/timeout.ts";
import { isCertifiable } from "../wire/joining.ts";
import { planSettings } from "./daemon_settings.ts";
import { leaseObstacles, type LeasePlan, planLeases } from "./lease_plan.ts";
import { missingProxy, openDoors, otherHostUuid } from "./libvirt_setup.ts";
import { isListening, SERF_RPC } from "./listening.ts";
import { oldHostProblems } from "./old_hosts.ts";
import { chooseAddress } from "./own_address.ts";
import { Problems } from "./problems.ts";
import { programPath } from "../posix/program_path.ts";
import { foreignSerfSettings, SERF_FILES } from "./serf_settings.ts";
import { PACKAGED_SERF, planSerfUnit } from "./serf_unit.ts";
import { isSingleHost, planUnit } from "./service_unit.ts";
import type { SetupOptions } from "./setup_arguments.ts";
import { Systemd } from "./systemd.ts";
import { scopeOf } from "../pki/host_certificate.ts";
import { readCredentials } from "./own_credentials.ts";

/** Where virtxd listens if it runs. */
export const VIRTXD: Deno.UnixConnectOptions = { transport: "unix", path: "/run/virtxd/virtxd.sock" };

/** A port, and who listens there if it runs already. */
interface Port {
  readonly port: number;
  readonly program: string;
  readonly at: Deno.ConnectOptions | Deno.UnixConnectOptions;
}

/** For clients, and for other hosts. */
export const VIRTXD_PORTS = [
  { port: 8080, program: "virtxd", at: VIRTXD },
  { port: 8443, program: "virtxd", at: VIRTXD },
] as const;
const CLUSTER_PORTS: readonly Port[] = [{ port: 7946, program: "Serf", at: SERF_RPC }, ...VIRTXD_PORTS];

/** How long the owner of a port may take to show itself. */
const OWNER_MS = 3_000;
/** How long the shared storage may take. */
const STORAGE_MS = 10_000;
/** A newly installed libvirt probes every QEMU before its first answer. */
const LIBVIRT_MS = 180_000;
/** Clocks may differ by this much. */
export const CLOCK_TOLERANCE_MS = 5 * 60_000;
/** This version did not exist before. */
const EARLIEST_MS = Date.UTC(2026, 0);

/** This host, as far as its setup needs it. */
export interface HostPlan {
  /** libvirt's UUID of the host. */
  readonly uuid: string;
  /** Its name in the cluster. */
  readonly name: string;
  /** The names by which clients may reach it. */
  readonly names: readonly string[];
  /** Its address in the cluster. */
  readonly address: string;
  /** The text of virtxd's configuration file. */
  readonly settings: string;
  /** The text of its unit, or undefined if that of an administrator or of the package stays. */
  readonly unit: string | undefined;
  /** The text of Serf's unit, or undefined if there is another one, which stays. */
  readonly serfUnit: string | undefined;
  /** The full path of the executable. */
  readonly program: string;
  /** Whether to close libvirt's port without passwords. */
  readonly replaceInsecure: boolean;
  /** Undefined if sanlock is left as it is. */
  readonly leases?: LeasePlan | undefined;
}

/** What libvirt knows of this host. */
export interface LibvirtHost {
  readonly uuid: string;
  readonly name: string;
}

/**
 * Checks that this host has everything that a host of a cluster needs. Changes nothing.
 * @throws VirtxError denied, or unavailable with all problems and what to do about them
 */
export async function examineHost(options: SetupOptions): Promise<HostPlan> {
  requireRoot();
  const problems = new Problems();
  const plan = await planHost(options, problems);
  problems.add(...await oldHostProblems());
  const examining = awaitedLater(examineLeases(options, problems));
  // If the storage hangs, that is among the problems already.
  const leases = problems.found.length === 0 || await settlesWithin(STORAGE_MS, examining)
    ? await examining
    : undefined;
  problems.throwIfAny();
  if (plan === undefined) throw new TypeError("A problem was not reported");
  return { ...plan, leases };
}

async function examineLeases(options: SetupOptions, problems: Problems): Promise<LeasePlan | undefined> {
  const leases = await planLeases(options.leases);
  if (leases !== undefined) problems.add(...await leaseObstacles(leases.fireTimeoutS));
  return leases;
}

/** @throws VirtxError denied */
export function requireRoot(): void {
  if (!isRoot()) throw new VirtxError("denied", "Only root can do this: use sudo");
}

/**
 * Plans the setup of this host. Changes nothing.
 * @param problems receives what has to be changed first
 * @param ask asks libvirt about this host
 * @returns undefined if the problems leave too much open
 */
export async function planHost(
  { address: given, force, replaceInsecure }: SetupOptions,
  problems: Problems,
  ask: (uri: string) => Promise<LibvirtHost> = askLibvirt,
): Promise<HostPlan | undefined> {
  using libc = Libc.open();
  const hostname = libc.readKernelFile("/proc/sys/kernel/hostname").trim();
  if (/^(localhost|\(none\))?$/.test(hostname)) {
    problems.add({
      what: `This host needs a unique name instead of "${hostname}"`,
      todo: "hostnamectl set-hostname NAME",
    });
  }
  const address = await findAddress(libc, given, problems);
  const settings = planSettings(await readIfAny(DEFAULT_CONFIG_PATH), address, { force, replaceInsecure });
  problems.add(...settings.problems);
  const serf = await foreignSerfSettings(address);
  problems.add(...serf.problems);
  const program = await programPath();
  const unit = await planUnit(program, replaceInsecure);
  problems.add(...unit.problems);
  const systemd = await Systemd.find();
  if (!replaceInsecure) problems.add(...await openDoors(systemd));
  problems.add(...await missingProxy(systemd));
  const serfProgram = await requireSerf(problems);
  const host = await examineBasics(settings.libvirtUri, problems, { ask });
  if (address !== undefined) await examinePorts(address, problems, CLUSTER_PORTS);
  if (address === undefined || host === undefined) return undefined;
  return {
    uuid: host.uuid,
    name: serf.nodeName ?? hostname,
    names: certifiableNames(hostname, host),
    address,
    settings: settings.text,
    unit: unit.text,
    serfUnit: serfProgram && await planSerfUnit(serfProgram),
    program,
    replaceInsecure,
  };
}

/**
 * Checks what every host needs, also one without a cluster. Returns undefined if libvirt does not answer.
 * @param problems receives what has to be changed first
 */
export async function examineBasics(
  libvirtUri: string,
  problems: Problems,
  { ask = askLibvirt, createsStorage = false }: {
    readonly ask?: (uri: string) => Promise<LibvirtHost>;
    readonly createsStorage?: boolean;
  } = {},
): Promise<LibvirtHost | undefined> {
  if (await firstOf(["/usr/bin/qemu-img"]) === undefined) {
    problems.add({ what: "There is no /usr/bin/qemu-img", todo: installCommand(["qemu-utils"]) });
  }
  const install = installCommand(["libvirt-daemon-system", "qemu-system-x86"]);
  const host = await problems.unless(
    `${startLibvirtCommand()}; if there is none: ${install}`,
    () => ask(libvirtUri),
  );
  if (host !== undefined) problems.add(...await otherHostUuid(await Systemd.find(), host.uuid));
  if (!createsStorage) {
    await problems.unless(
      "mount the shared storage at /vms; on new storage: mkdir -p /vms/ds",
      () => examineStorage(),
    );
  }
  if (Date.now() < EARLIEST_MS) {
    problems.add({ what: `The clock says ${new Date().toISOString()}`, todo: "timedatectl set-ntp true" });
  }
  return host;
}

/** The names by which clients may reach this host. */
export function certifiableNames(hostname: string, host: LibvirtHost): readonly string[] {
  return [...new Set([hostname, host.name].map((name) => name.toLowerCase()).filter(isCertifiable))];
}

/** The address at which others reach this host. Undefined after a problem. */
export async function findAddress(
  libc: Libc,
  given: string | undefined,
  problems: Problems,
): Promise<string | undefined> {
  const routes = libc.findKernelFile("/proc/net/route") ?? "";
  const readIpv6Routes = () => libc.findKernelFile("/proc/net/ipv6_route") ?? "";
  return await problems.unless(
    "specify the address with --address",
    async () => chooseAddress(given ?? await earlierAddress(), ownAddresses(), routes, readIpv6Routes),
  );
}

/** The address that an earlier setup has chosen. */
async function earlierAddress(): Promise<string | undefined> {
  if (await isSingleHost()) {
    const credentials = await readCredentials();
    return credentials && scopeOf(credentials.certificate).addresses[0];
  }
  // A damaged file counts as missing, since it will be written again.
  const settings = parseIfJson(await readIfAny(SERF_FILES.settings) ?? "");
  const bind = z.object({ bind: z.string() }).safeParse(settings).data?.bind;
  return bind === undefined ? undefined : unbracketed(bind);
}

/** Returns the path of Serf, if it is installed. */
async function requireSerf(problems: Problems): Promise<string | undefined> {
  const path = (Deno.env.get("PATH") ?? "").split(":").filter((directory) => directory.startsWith("/"));
  const serf = await firstOf([...path.map((directory) => `${directory}/serf`), PACKAGED_SERF]);
  if (serf === undefined) problems.add({ what: "Serf is not installed", todo: serfAdvice() });
  return serf;
}

/** The first of the files that exists. */
async function firstOf(paths: readonly string[]): Promise<string | undefined> {
  const exist = await Promise.all(paths.map((path) => Deno.stat(path).then(() => true, () => false)));
  return paths.find((_, at) => exist[at]);
}

/** @throws VirtxError unavailable */
export async function askLibvirt(uri: string): Promise<LibvirtHost> {
  await using hypervisor = await Hypervisor.open({ uri, log: silentLogger, queryTimeoutMs: LIBVIRT_MS });
  const [capabilities, name] = await Promise.all([hypervisor.capabilities(), hypervisor.hostname()]);
  const { uuid } = parseCapabilities(capabilities).host;
  if (uuid !== undefined) return { uuid, name };
  throw new VirtxError("unavailable", `libvirt at ${uri} does not report the UUID of this host`);
}

/** @throws VirtxError unavailable */
async function examineStorage(): Promise<void> {
  const examining = writeProbe();
  if (!await settlesWithin(STORAGE_MS, examining)) {
    throw new VirtxError("unavailable", `The storage at /vms has not answered for ${STORAGE_MS / 1_000} s`);
  }
  const differenceMs = await examining;
  if (Math.abs(differenceMs) <= CLOCK_TOLERANCE_MS) return;
  const minutes = Math.round(Math.abs(differenceMs) / 60_000);
  throw new VirtxError(
    "unavailable",
    `The clocks of this host and of the storage differ by ${minutes} min: run timedatectl set-ntp true`,
  );
}

/** Writes a file, and returns by how much the storage's clock is ahead. */
async function writeProbe(): Promise<number> {
  const probe = `${IMAGES_ROOT}/.virtxd-${crypto.randomUUID()}`;
  try {
    await Deno.writeTextFile(probe, "", { createNew: true });
    const { mtime } = await Deno.stat(probe);
    await Deno.remove(probe);
    return (mtime?.getTime() ?? Date.now()) - Date.now();
  } catch (cause) {
    throw new VirtxError("unavailable", `Cannot write to ${IMAGES_ROOT}: ${reasonOf(cause)}`, { cause });
  }
}

/** Reports the ports that other programs have taken. */
export async function examinePorts(
  address: string,
  problems: Problems,
  ports: readonly Port[],
): Promise<void> {
  for (const { port, program, at } of ports) {
    if (await isFreeOrOwn(address, port, at)) continue;
    problems.add({
      what: `Another program uses port ${port} of ${address}, which is for ${program}`,
      todo: `find it with ss -ltnp 'sport = ${port}'`,
    });
  }
}

/** A program that is starting or stopping has its port for a moment without answering at `at`. */
async function isFreeOrOwn(hostname: string, port: number, at: Port["at"]): Promise<boolean> {
  for (const end = performance.now() + OWNER_MS;; await delay(100)) {
    try {
      Deno.listen({ hostname, port }).close();
      return true;
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
      if (await isListening(at)) return true;
      if (performance.now() > end) return false;
    }
  }
}
