// SPDX-License-Identifier: GPL-2.0-or-later
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { DEVICE_PATTERN_RULE, devicePattern } from "../../../model/storage/device_pattern.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { AllowedDevicesSchema } from "../../../wire/devices.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { type AccessUseCases, requireSecured } from "./tokens.ts";

/** Operations on the list of block devices that VMs may use on every host. */
export function addDeviceOperations(
  endpoints: Endpoints,
  o: {
    /** Undefined if the cluster is not secured. */
    readonly access: AccessUseCases | undefined;
    /** See addTokenOperations. */
    readonly signer: () => string | undefined;
  },
): void {
  const catchUp = async () => await o.access?.refresh();
  const path = "/devices/allowed/{name}";
  const failures = ["unimplemented", "storage", "unavailable", "timeout"] as const;
  const allow = (name: string, mode?: Mode) =>
    requireSecured(o.access, "allow a block device on all hosts").allowDevices(patternIn(name), mode);
  const forbid = (name: string, mode?: Mode) =>
    requireSecured(o.access, "forbid a block device").forbidDevices(patternIn(name), mode);

  endpoints.add({
    id: "AllowedDeviceList",
    access: "viewer",
    method: "get",
    path: "/devices/allowed",
    tag: "Storage",
    summary: "List which block devices VMs may use on every host",
    description: "The configuration of a host can allow more there.",
    answers: { 200: { description: "The patterns", schema: AllowedDevicesSchema } },
  }, () => respondJson(200, { items: o.access?.devices ?? [] }));

  endpoints.add({
    id: "DeviceAllow",
    access: "admin",
    method: "put",
    path,
    tag: "Storage",
    summary: "Let VMs use block devices on every host",
    description:
      "The name is the WWN of a LUN, or a path that leads to the same device on every host; * is a " +
      "wildcard. iscsi://portal lets hosts connect to a portal, and iscsi://portal/target/lun also " +
      "allows LUNs there. All hosts know it within 5 s. What a host itself has mounted, VMs still do not " +
      "get.",
    answers: { 204: { description: "VMs may use them" } },
    at: o.signer,
    catchUp,
    failures: ["conflict", ...failures],
    dryRun: ({ name }) => allow(name, DRY_RUN),
  }, async ({ name }) => {
    await allow(name);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "DeviceForbid",
    access: "admin",
    method: "delete",
    path,
    tag: "Storage",
    summary: "Remove a pattern from the list of block devices that VMs may use",
    description: "Running VMs keep them.",
    answers: { 204: { description: "The list does not have it any more" } },
    at: o.signer,
    catchUp,
    failures: ["not_found", ...failures],
    dryRun: ({ name }) => forbid(name, DRY_RUN),
  }, async ({ name }) => {
    await forbid(name);
    return respondEmpty(204);
  });
}

/** @throws VirtxError invalid */
function patternIn(name: string): string {
  const pattern = devicePattern(name);
  if (pattern !== undefined) return pattern;
  throw invalidRequest([{ field: "name", message: DEVICE_PATTERN_RULE }]);
}
