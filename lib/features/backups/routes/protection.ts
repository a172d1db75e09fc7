// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty } from "../../../http/respond.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { textProblem } from "../../../model/rules.ts";
import { BACKUP_NAME, BACKUP_NOTE_MAX, type BackupLabels } from "../../../model/storage/backup.ts";
import { flag, text } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { LazyBackups } from "../server/use_cases.ts";

const BackupLabelsSchema = z.strictObject({
  protected: flag("Exempt it from retention, and refuse to delete it").optional(),
  description: text("A note; empty removes it").refine(
    (note) => textProblem(note, BACKUP_NOTE_MAX) === undefined,
    `must be one line of at most ${BACKUP_NOTE_MAX} characters`,
  ).optional(),
}).openapi("BackupLabels") satisfies z.ZodType<BackupLabels>;

/** It is for administrators, like deletion: a protected backup takes room beyond what its job allows. */
export function addProtectionOperation(api: RouteContext, service: LazyBackups): void {
  const label = async (vm: string, name: string, labels: BackupLabels, mode?: Mode): Promise<void> => {
    await (await service.backups()).label(vm, name, labels, mode);
  };

  api.endpoints.add({
    id: "BackupUpdate",
    access: "admin",
    method: "put",
    path: "/vms/{uuid}/backups",
    tag: "Backups",
    summary: "Protect or describe a backup of a VM",
    description: "What is left out stays. A protected backup does not count among those that retention " +
      "keeps. Its copies in off-site targets follow the retention of the target.",
    query: z.strictObject({
      name: text("The name of the backup").regex(BACKUP_NAME, "must be like 20261226-153000"),
    }),
    body: { schema: BackupLabelsSchema, example: { protected: true, description: "The last clean one" } },
    answers: { 204: { description: "It is changed" } },
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
    dryRun: ({ uuid, query, body }) => label(uuid, query.name, body, DRY_RUN),
  }, async ({ uuid, query, body }) => {
    await api.endpoints.onStorage("update a backup", () => label(uuid, query.name, body));
    return respondEmpty(204);
  });
}
