// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { text } from "../../../wire/fields.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Tracking } from "../../pipeline/tracking.ts";

/** Writes the memory of a guest to a file of this host, and returns its path. */
export type DumpUseCase = (uuid: string, mode?: Mode) => Promise<string>;

/** It is for admins, because the memory has the keys of the guest, and takes the host's own disk. */
export function addDumpOperation(endpoints: Endpoints, dump: DumpUseCase, tracking: Tracking): void {
  endpoints.add(
    {
      id: "VmDump",
      access: "admin",
      method: "post",
      path: "/vms/{uuid}/dump",
      tag: "VMs",
      summary: "Write the memory of a VM to a file",
      description:
        "The guest is paused meanwhile. The file is an ELF core on the VM's host, which only root can read and delete.",
      answers: { 201: { description: "The file is complete", schema: text("Its path") } },
      at: "vm",
      tracked: true,
      timeoutClass: "storage",
      failures: ["conflict", "refused", "storage", "unavailable", "timeout"],
      dryRun: async ({ uuid }) => void await dump(uuid, DRY_RUN),
    },
    (input) =>
      tracking.answer(input, { run: (uuid) => dump(uuid), answer: (path) => respondJson(201, path) }),
  );
}
