// SPDX-License-Identifier: GPL-2.0-or-later
import { fieldsOf } from "./fields.ts";
import type { Server } from "./server.ts";

/** How long a discovery or a rescan may take. Both wait for iSCSI targets. */
const TIMEOUT_MS = 120_000;

/** A LUN that a portal shows. */
export interface DiscoveredLun {
  readonly path: string;
  /** Its world-wide name, or empty. */
  readonly name: string;
  /** MiB. */
  readonly size: number;
  /** Why no VM can get it, or empty. */
  readonly refusal: string;
  /** UUIDs. */
  readonly vms: readonly string[];
}

/** The answer of IscsiDiscover. */
export interface Discovery {
  /** The UUID of the host that has logged in, and its name as an initiator. */
  readonly host: string;
  readonly initiator: string;
  readonly items: readonly DiscoveredLun[];
  /** The targets that do not tell their LUNs. */
  readonly closed: readonly { readonly target: string; readonly reason: string }[];
  /** The hosts that have not told which LUNs their VMs have. */
  readonly missing: readonly { readonly name: string; readonly reason: string }[];
}

/** A LUN of a guest, with the MiB that it saw before a rescan and sees now. */
export interface RescannedDisk {
  readonly path: string;
  readonly before: number;
  readonly size: number;
}

/** Has a host list the LUNs of a portal. @param host its UUID. Default: the one that answers */
export async function discover(server: Server, portal: string, host?: string): Promise<Discovery> {
  const { body } = await server.request("POST", "/iscsi/discoveries", { portal, host }, {
    timeoutMs: TIMEOUT_MS,
  });
  const answer = fieldsOf(body, "the discovery");
  return {
    host: answer.text("host"),
    initiator: answer.text("initiator"),
    items: answer.list("items").map((lun) => ({
      path: lun.text("path"),
      name: lun.text("name"),
      size: lun.number("size"),
      refusal: lun.text("refusal"),
      vms: lun.texts("vms"),
    })),
    closed: answer.list("closed").map((each) => ({
      target: each.text("target"),
      reason: each.text("reason"),
    })),
    missing: answer.list("missing").map((each) => ({ name: each.text("name"), reason: each.text("reason") })),
  };
}

/** Shows a running VM the present sizes of its LUNs. */
export async function rescan(server: Server, vm: string): Promise<readonly RescannedDisk[]> {
  const { body } = await server.request("POST", `/vms/${vm}/runstate/rescan`, undefined, {
    timeoutMs: TIMEOUT_MS,
  });
  return fieldsOf(body, "the rescan").list("items").map((disk) => ({
    path: disk.text("path"),
    before: disk.number("before"),
    size: disk.number("size"),
  }));
}
