// SPDX-License-Identifier: GPL-2.0-or-later
/** Markers in a VM's UEFI variables and TPM state. Both stay valid, so the VM can start with them. */
import assert from "node:assert/strict";
import { dirname } from "node:path";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { nvWriteCommands } from "../../long/support/guest_tpm.ts";
import { mark, markOf } from "./variables_mark.ts";

const VARIABLES_TEMPLATE = "/usr/share/OVMF/OVMF_VARS_4M.fd";
const FIRMWARE_TIMEOUT_MS = 180_000;
/** swtpm stores an NV index as it is. This prefix distinguishes it from the random keys around it. */
const TPM_PREFIX = "marker:";
const TPM_MARKER_LENGTH = 24;
const TPM_SHUTDOWN = "80010000000c000001450000";
/** Each lab host has its own loopback device. */
const SWTPM_PORT = 2321;

/** Undefined for what the VM does not have. */
export interface FirmwareFiles {
  readonly variablesFile: string | undefined;
  readonly tpmFile: string | undefined;
}

/** Undefined for what the VM does not have, and empty if that holds no marker. */
export interface FirmwareMarkers {
  readonly variables?: string | undefined;
  readonly tpm?: string | undefined;
}

export function firmwareFiles(domainXml: string): FirmwareFiles {
  const uuid = /<uuid>(.*)</.exec(domainXml)?.[1];
  return {
    variablesFile: /<nvram[^>]*>([^<]+)</.exec(domainXml)?.[1],
    tpmFile: domainXml.includes("<tpm ") ? `/var/lib/libvirt/swtpm/${uuid}/tpm2/tpm2-00.permall` : undefined,
  };
}

/** The VM must be off: QEMU and swtpm keep both files in memory. */
export async function writeFirmwareMarkers(
  host: LabHost,
  { variablesFile, tpmFile }: FirmwareFiles,
  { variables, tpm }: FirmwareMarkers,
): Promise<void> {
  if (variablesFile) {
    await host.exec(["sh", "-c", `test -e ${variablesFile} || cp ${VARIABLES_TEMPLATE} ${variablesFile}`]);
    await mark(host, variablesFile, `${variables}\n`);
  }
  if (tpmFile) await writeTpmMarker(host, dirname(tpmFile), tpm ?? "");
}

export async function readFirmwareMarkers(
  host: LabHost,
  { variablesFile, tpmFile }: FirmwareFiles,
): Promise<FirmwareMarkers> {
  const search = ["env", "LC_ALL=C", "grep", "-aoP", `${TPM_PREFIX}\\K\\w+`];
  return {
    variables: variablesFile && (await markOf(host, variablesFile)).split("\n")[0],
    tpm: tpmFile && (await host.run([...search, tpmFile])).stdout.trim(),
  };
}

/** Starts a VM, and waits for the proof that it runs UEFI: at each boot, OVMF updates a variable. */
export async function bootUefi(
  host: LabHost,
  { variablesFile }: FirmwareFiles,
  start: () => Promise<unknown>,
): Promise<void> {
  assert.ok(variablesFile, "the VM has UEFI variables");
  const checksum = (): Promise<string> => host.exec(["cksum", variablesFile]);
  const before = await checksum();
  await start();
  const hasChanged = async (): Promise<true | undefined> => await checksum() !== before || undefined;
  await until("the firmware to write its variables", hasChanged, FIRMWARE_TIMEOUT_MS, 500);
}

/** Runs swtpm on the state for three commands. If there is no state yet, swtpm creates it. */
async function writeTpmMarker(host: LabHost, directory: string, marker: string): Promise<void> {
  const commands = [...nvWriteCommands((TPM_PREFIX + marker).padEnd(TPM_MARKER_LENGTH)), TPM_SHUTDOWN];
  const script = `mkdir -p ${directory}
    swtpm socket --tpm2 --tpmstate dir=${directory},mode=0600 --flags not-need-init,startup-clear \\
      --server type=tcp,bindaddr=127.0.0.1,port=${SWTPM_PORT} --terminate &
    tries=0
    until exec 3<>/dev/tcp/127.0.0.1/${SWTPM_PORT}; do ((++tries < 600)); sleep 0.05; done 2>/dev/null
    for command in ${commands.join(" ").toUpperCase()}; do
      echo $command | basenc --base16 --decode >&3
      dd count=1 status=none <&3 | basenc --base16 | cut -c 13-20
    done
    exec 3>&-; wait`;
  const responseCodes = await host.exec(["bash", "-ec", script]);
  // From the second marker on, the index is already defined.
  assert.match(responseCodes, /^00000(000|14C)\n0{8}\n0{8}\n$/);
}
