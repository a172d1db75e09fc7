// SPDX-License-Identifier: GPL-2.0-or-later
/** Writes and reads markers with libvirt's and QEMU's tools, so that the product cannot vouch for itself. */
import type { CliHost } from "../cli_host.ts";
import { DESK } from "../cli_host.ts";
import { type FirmwareFiles, firmwareFiles, writeFirmwareMarkers } from "../firmware_markers.ts";
import { describeDisk, type ModelVm } from "./model.ts";

const SECTOR_BYTES = 512;

/** A VM as libvirt has it. */
export interface Domain extends FirmwareFiles {
  readonly uuid: string;
  readonly name: string;
  readonly isRunning: boolean;
  /** The files that the guest writes to, in its order. */
  readonly disks: readonly { readonly file: string; readonly alias: string }[];
}

export async function readDomains(desk: CliHost): Promise<readonly Domain[]> {
  const all = await desk.must(`virsh -q "version; $(virsh list --all --uuid | sed -n 's/..*/dumpxml &;/p')"`);
  return (all.match(/^<domain [^]*?^<\/domain>/gm) ?? []).map((xml) => {
    const first = (pattern: RegExp, text = xml) => pattern.exec(text)?.[1];
    return {
      uuid: first(/<uuid>(.*)</) ?? "",
      name: first(/<title>(.*)</) ?? "",
      isRunning: /^<domain [^>]*id=/.test(xml),
      disks: (xml.match(/<disk [^]*?<\/disk>/g) ?? []).map((disk) => ({
        file: first(/<source file='([^']+)'/, disk) ?? "",
        alias: first(/<alias name='([^']+)'/, disk) ?? "",
      })),
      ...firmwareFiles(xml),
    };
  });
}

/** Writes the model's markers to each disk at this offset, and to the variables and TPM of a stopped VM. */
export async function writeMarkers(
  desk: CliHost,
  domain: Domain,
  vm: ModelVm,
  offset: number,
): Promise<void> {
  const lines = domain.disks.flatMap(({ file, alias }, at) => {
    const write = `write -s ${DESK}/marker ${offset} ${SECTOR_BYTES}`;
    const monitor = (command: string) =>
      `qemu-monitor-command ${vm.uuid} --hmp ` +
      `'qemu-io -d /machine/peripheral/${alias}/virtio-backend \\"${command}\\"'`;
    return [
      `printf %-${SECTOR_BYTES}s ${vm.disks[at]?.markers[offset]} > marker`,
      domain.isRunning
        ? `virsh -q "${monitor(write)}; ${monitor("flush")}"`
        // A cycle in the background locks the file for a moment.
        : `tries=0; until qemu-io -c '${write}' ${file}; do ((++tries < 100)); sleep 0.2; done`,
    ];
  });
  await desk.must(`set -e; ${lines.join("\n")}`);
  if (!domain.isRunning) await writeFirmwareMarkers(desk.host, domain, vm);
}

/** Describes what the guest would find on each of these disks. */
export async function readDisks(
  desk: CliHost,
  files: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  // While a background task removes a bitmap, the header is inconsistent for a moment. A warning that lasts
  // is damage.
  const read = (file: string) => `for try in {1..25}; do
      qemu-img convert -U -O raw ${file} flat 2>warnings; test -s warnings || break; sleep 0.2
    done
    cat warnings >&2; echo $(stat -c %s flat) $(LC_ALL=C grep -abo 'm[0-9]*' flat)`;
  const { stdout, stderr } = await desk.sh(files.map((file) => `: > flat; ${read(file)}`).join("\n"));
  if (stderr !== "") throw new Error(stderr);
  const lines = stdout.split("\n");
  return new Map(files.map((file, at) => {
    const [bytes, ...found] = lines[at]?.split(" ") ?? [];
    const markers = Object.fromEntries(found.map((match) => match.split(":")));
    return [file, describeDisk({ markers, sizeMiB: Number(bytes) / 2 ** 20 })];
  }));
}
