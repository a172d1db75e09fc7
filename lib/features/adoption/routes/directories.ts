// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import { poolNameProblem } from "../../../model/storage/pool.ts";
import { text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { directoryProblem, LIBVIRT_IMAGES } from "../model/directory.ts";
import { allWarnings } from "../../../model/message.ts";
import type { Directories, DirectoryChange } from "../server/directories.ts";

function checkedText(
  description: string,
  problemOf: (value: string) => string | undefined,
): z.ZodType<string> {
  return text(description).refine((value) => !problemOf(value), {
    error: ({ input }) => problemOf(String(input)),
  });
}

const HostDirectory = z.object({
  directory: text("Its path on the host"),
  pool: text("The pool as which it is adopted, or empty"),
  vms: z.array(Uuid).openapi({ description: "The VMs that have disks in it by a path outside the pools" }),
}).openapi("HostDirectory");

const Named = z.strictObject({ directory: checkedText("Its path on the host", directoryProblem) });

const DirectoryAdoption = Named.extend({
  name: checkedText("The pool's name; default: the directory's", poolNameProblem).optional(),
}).openapi("DirectoryAdoption");

export function addDirectoryOperations(
  { endpoints }: RouteContext,
  load: () => Promise<Directories>,
): void {
  const common = {
    access: "admin",
    path: "/hosts/{uuid}/directories",
    tag: "Storage",
    at: ({ uuid }: { readonly uuid: string }) => uuid,
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  } as const;
  const changing = {
    ...common,
    timeoutClass: "storage",
    answers: {
      200: {
        description: "The directory, also for a dry run",
        schema: HostDirectory,
        headers: { Warning: "What is left to do" },
      },
    },
  } as const;
  const respond = ({ warnings, ...directory }: DirectoryChange): Response =>
    addWarning(respondJson(200, directory), allWarnings(warnings));
  const adopt = async (...args: Parameters<Directories["adopt"]>): Promise<Response> =>
    respond(await (await load()).adopt(...args));

  endpoints.add({
    ...common,
    id: "DirectoryList",
    method: "get",
    summary: "List the directories that a host has adopted, or could adopt",
    answers: {
      200: {
        description: "By path",
        schema: z.object({ items: z.array(HostDirectory) }).openapi("HostDirectoryList"),
      },
    },
  }, async () => respondJson(200, { items: await (await load()).list() }));

  endpoints.add({
    ...changing,
    id: "DirectoryAdopt",
    method: "post",
    summary: "Adopt a directory of a host as a pool",
    description: "It is mounted below /vms/ds, also at each boot. VmImport then adopts the disks in it.",
    body: { schema: DirectoryAdoption, example: { directory: LIBVIRT_IMAGES } },
    dryRun: ({ body }) => adopt(body.directory, body.name, DRY_RUN),
  }, ({ body }) => adopt(body.directory, body.name));

  endpoints.add({
    ...changing,
    id: "DirectoryRelease",
    method: "delete",
    summary: "Undo the adoption of a directory of a host",
    description:
      "The host's VMs get their former disk paths back, and the pool is unmounted. No data is deleted.",
    query: Named,
    dryRun: async ({ query }) => respond(await (await load()).undo(query.directory, DRY_RUN)),
  }, async ({ query }) => respond(await (await load()).undo(query.directory)));
}
