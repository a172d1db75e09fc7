// SPDX-License-Identifier: GPL-2.0-or-later
import { configurationOf, pendingHostUuid, setHostUuid, type VmDaemon } from "../libvirt/host_uuid.ts";
import { VirtxError } from "../model/error.ts";
import type { Credentials } from "../pki/credentials.ts";
import { LibvirtFiles, withTlsSettings } from "../pki/libvirt_files.ts";
import { installCommand } from "../posix/distribution.ts";
import { Libc } from "../posix/libc.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { READABLE } from "./changed_files.ts";
import type { Problem } from "./problems.ts";
import type { SetupTools } from "./setup_tools.ts";
import type { Systemd } from "./systemd.ts";

/** The directories below /etc/pki that libvirt and QEMU use. */
const DIRECTORIES = ["/etc/pki/CA", "/etc/pki/libvirt", "/etc/pki/qemu"];

/** The daemon of libvirt that serves other hosts. Where each driver has one of its own, it is virtproxyd. */
export async function servingDaemon(systemd: Systemd | undefined): Promise<"libvirtd" | "virtproxyd"> {
  return await systemd?.isActive("virtqemud.socket") ? "virtproxyd" : "libvirtd";
}

/** The daemon of libvirt that runs VMs. */
export async function vmDaemon(systemd: Systemd | undefined): Promise<VmDaemon> {
  return await servingDaemon(systemd) === "virtproxyd" ? "virtqemud" : "libvirtd";
}

/** SUSE packages virtproxyd by itself, and its package of virtqemud does not bring it. */
export async function missingProxy(
  systemd: Systemd | undefined,
  units = "/usr/lib/systemd/system",
): Promise<readonly Problem[]> {
  const isInstalled = async (daemon: string): Promise<boolean> =>
    await unlessMissing(Deno.stat(`${units}/${daemon}.socket`)) !== undefined;
  if (!await isInstalled("virtqemud") || await isInstalled("virtproxyd")) return [];
  if (await servingDaemon(systemd) !== "virtproxyd") return [];
  const what = "Other hosts reach libvirt through virtproxyd, which is not installed";
  return [{ what, todo: installCommand(["libvirt-daemon-proxy"]) }];
}

/** The socket of a daemon of libvirt for connections without encryption. */
export function tcpSocket(daemon: string): string {
  return `${daemon}-tcp.socket`;
}

/** Settings that let everybody use libvirt, and thus be root on this host. */
export async function openDoors(systemd: Systemd | undefined): Promise<readonly Problem[]> {
  const daemon = await servingDaemon(systemd);
  const socket = tcpSocket(daemon);
  const settings = await readIfAny(configurationOf(daemon)) ?? "";
  if (!/^\s*auth_tcp\s*=\s*"none"/m.test(settings) || !await systemd?.isActive(socket)) return [];
  const what = "libvirt serves everybody who reaches port 16509, which makes them root on this host";
  return [{ what, todo: `systemctl disable --now ${socket}` }];
}

/**
 * Gives libvirt and QEMU what they need for migrations between the hosts of the cluster.
 * @returns whether something has changed, so that libvirt has to be restarted
 * @throws VirtxError conflict if an administrator has given them other certificates
 */
export async function writeLibvirtFiles(
  { files, report, systemd }: SetupTools,
  credentials: Credentials,
): Promise<boolean> {
  for (const directory of DIRECTORIES) await files.rememberAll(directory);
  const pki = new LibvirtFiles();
  const results = [
    await pki.installForLibvirt(credentials),
    ...credentials.qemu ? [await pki.installForQemu(credentials.qemu)] : [],
  ];
  const foreign = results.flatMap((result) => result.foreign);
  if (foreign.length > 0) {
    throw new VirtxError(
      "conflict",
      `libvirt has other certificates: ${
        foreign.join(", ")
      }. Move them away, so that it gets those of the cluster`,
    );
  }
  const configuration = configurationOf(await servingDaemon(systemd));
  const settings = withTlsSettings(await readIfAny(configuration) ?? "");
  const isConfigured = await files.write(configuration, settings, READABLE);
  await keepHostUuid({ files, systemd }, credentials.host);
  const isNew = isConfigured || results.some(({ changed }) => changed);
  report.step(isNew ? "wrote" : "kept", "/etc/pki", "the certificates of libvirt and QEMU");
  return isNew;
}

/** Makes libvirt keep the UUID that a certificate names. It has that already, so it need not restart. */
export async function keepHostUuid(
  { files, systemd }: Pick<SetupTools, "files" | "systemd">,
  uuid: string,
): Promise<void> {
  const { path, text, lasting } = await hostUuidSettings(systemd, uuid);
  if (lasting !== text) await files.write(path, lasting, READABLE);
}

/**
 * Adds the host's UUID to the text of libvirtd.conf if libvirt would not keep it: without a UUID in the
 * firmware, libvirt generates another one at each start (virSetHostUUIDStr).
 * @param firmware the UUID that the firmware has
 */
export function withHostUuid(configuration: string, uuid: string, firmware: string | undefined): string {
  const isConfigured = /^[ \t]*host_uuid(_source)?[ \t]*=(?![ \t]*"smbios")/m.test(configuration);
  if (isConfigured || firmware?.trim().toLowerCase() === uuid) return configuration;
  const end = configuration === "" || configuration.endsWith("\n") ? "" : "\n";
  return `${configuration}${end}host_uuid = "${uuid}"\n`;
}

/**
 * The configuration of the daemon that runs VMs, and `lasting`: the same with the host's UUID, if it needs
 * that.
 */
async function hostUuidSettings(
  systemd: Systemd | undefined,
  uuid: string,
): Promise<{ readonly path: string; readonly text: string; readonly lasting: string }> {
  const path = configurationOf(await vmDaemon(systemd));
  const text = await readIfAny(path) ?? "";
  using libc = Libc.open();
  const firmware = libc.findKernelFile("/sys/class/dmi/id/product_uuid");
  return { path, text, lasting: withHostUuid(text, uuid, firmware) };
}

/**
 * Reports if libvirt will have another host UUID after its next start. VMs belong to their host by its UUID.
 */
export async function passingHostUuid(
  systemd: Systemd | undefined,
  uuid: string,
): Promise<readonly Problem[]> {
  const { path, text, lasting } = await hostUuidSettings(systemd, uuid);
  if (lasting === text) return [];
  const what =
    "libvirt gives this host another UUID at its next start, and its VMs would no longer belong to it";
  return [{ what, todo: setHostUuid(uuid, path) }];
}

/**
 * Reports if an administrator has configured another host UUID, which libvirt only has after its next start.
 * @param uuid the one that libvirt has now
 */
export async function otherHostUuid(systemd: Systemd | undefined, uuid: string): Promise<readonly Problem[]> {
  const daemon = await vmDaemon(systemd);
  const path = configurationOf(daemon);
  const pending = pendingHostUuid(await readIfAny(path) ?? "", uuid);
  if (pending === undefined) return [];
  const what = `libvirt has the host UUID ${uuid} now, but gets ${pending} from ${path} at its next start`;
  return [{
    what,
    todo: `${setHostUuid(uuid, path)}; or, if this host is in no cluster, systemctl restart ${daemon}`,
  }];
}
