// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmUseCases } from "../../../vm/interfaces/use_cases.ts";
import { text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { respondJson } from "../../../http/respond.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Tracking } from "../../pipeline/tracking.ts";
import { ModernizationSchema } from "../../schema/modernization.ts";
import { ModernizeQuerySchema } from "../../schema/queries.ts";

const StatusSchema = z.object({
  state: z.enum(["off", "current", "outdated", "unknown"]).openapi({
    description: "off: it has no keys. outdated: it trusts a Microsoft CA of 2011, but not its successor. " +
      "unknown: its UEFI variables cannot be read",
  }),
  missing: z.array(text("The name of a CA that VmSecureBootEnroll would add")),
}).openapi("SecureBootStatus");

/** The routes for the CAs that a VM's Secure Boot trusts. */
export function addSecureBootRoutes(endpoints: Endpoints, vms: VmUseCases, tracking: Tracking): void {
  endpoints.add({
    id: "VmSecureBootGet",
    access: "viewer",
    method: "get",
    path: "/vms/{uuid}/secure-boot",
    tag: "VMs",
    summary: "Check the Secure Boot CAs of a VM",
    description: "Reads its UEFI variables, or their template if it has none yet.",
    answers: { 200: { description: "Whether it has Microsoft's CAs of 2023", schema: StatusSchema } },
    at: "vm",
    failures: ["unavailable", "timeout", "storage"],
  }, async ({ uuid }) => respondJson(200, await vms.secureBoot(uuid)));

  endpoints.add({
    id: "VmSecureBootEnroll",
    access: "operator",
    method: "post",
    path: "/vms/{uuid}/secure-boot/enroll",
    tag: "VMs",
    summary: "Enroll Microsoft's CAs of 2023 in a VM",
    description:
      "The VM must be off, and its host needs virt-fw-vars. BitLocker then asks for its recovery " +
      "key, unless it was suspended. The old UEFI variables go to the trash, and TrashUndo brings them back.",
    query: ModernizeQuerySchema,
    answers: {
      200: { description: "What was done, or with dry_run what would be", schema: ModernizationSchema },
    },
    at: "vm",
    tracked: true,
    failures: ["conflict", "refused", "unavailable", "timeout", "storage"],
  }, async (input) => {
    if (input.query.dry_run === "true") {
      return respondJson(200, await vms.modernize(input.uuid, { isDryRun: true, enrolls: true }));
    }
    return await tracking.answer(input, {
      run: (uuid) => vms.modernize(uuid, { isDryRun: false, enrolls: true }),
      needsStorage: true,
      answer: (done) => respondJson(200, done),
    });
  });
}
