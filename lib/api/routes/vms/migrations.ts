// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "../../../wire/zod.ts";
import {
  COPY_STEPS,
  DomainStatusSchema,
  MigrationVerdictSchema,
  OWED_START_PATH,
  parseTargetCheck,
} from "../../../wire/migrations.ts";
import type { MigrationTargetUseCases } from "../../../vm/interfaces/use_cases.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { ARRIVAL_PATH, CHECK_PATH, COPIES_PATH } from "../../../peers/http_migrations.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { text, Uuid } from "../../../wire/fields.ts";
import { CHUNK_BYTES } from "../../../model/storage/local_file.ts";
import { binaryBody } from "../../../http/body.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";

/** The fields are those of TargetCheck. parseTargetCheck checks them, and ignores unknown ones. */
const TargetCheckSchema = z.looseObject({ vm: Uuid }).openapi("TargetCheck", {
  description: "What a host must know of a VM to decide whether it can take it",
});

/** Operations between the two hosts of a migration. */
export function addMigrationOperations(endpoints: Endpoints, vms: MigrationTargetUseCases): void {
  endpoints.add({
    id: "MigrationCheck",
    access: "peer",
    method: "post",
    path: CHECK_PATH,
    tag: "Between hosts",
    summary: "Check whether this host can take a VM",
    body: { schema: TargetCheckSchema },
    readsOnly: true,
    answers: {
      200: { description: "The answer, with everything that prevents it", schema: MigrationVerdictSchema },
    },
  }, async ({ body }) => respondJson(200, await vms.checkTarget(parseTargetCheck(body))));

  endpoints.add({
    id: "MigrationLook",
    access: "peer",
    method: "get",
    path: ARRIVAL_PATH,
    tag: "Between hosts",
    summary: "Get the state of a VM in this host's libvirt",
    answers: { 200: { description: "The state", schema: DomainStatusSchema } },
    failures: ["unavailable", "timeout", "refused"],
  }, async ({ uuid }) => respondJson(200, await vms.lookAt(uuid)));

  endpoints.add({
    id: "MigrationResume",
    access: "peer",
    method: "post",
    path: ARRIVAL_PATH,
    tag: "Between hosts",
    summary: "Resume a VM that is paused here after its migration",
    description:
      "On the shared storage there must be a record of the migration to this host, and the guest must " +
      "no longer exist at its source.",
    answers: { 204: { description: "The VM runs" } },
    failures: ["conflict", "unavailable", "timeout", "refused"],
  }, async ({ uuid }) => {
    await vms.resumeArrived(uuid);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "MigrationOwedStart",
    access: "peer",
    method: "post",
    path: OWED_START_PATH,
    tag: "Between hosts",
    summary: "Start a VM as soon as possible that was shut down for its migration to this host",
    body: { schema: z.object({ job: text("What it was shut down for").max(100) }).openapi("OwedStart") },
    answers: { 204: { description: "This host keeps trying, unless a user stops the VM" } },
    failures: ["conflict"],
  }, async ({ uuid, body }) => {
    await vms.oweStart(uuid, body.job);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "MigrationDiscard",
    access: "peer",
    method: "delete",
    path: ARRIVAL_PATH,
    tag: "Between hosts",
    summary: "Remove the remains of a failed migration from this host",
    description:
      "Never removes a running guest. The VM must run at its source, which must have a record of the " +
      "migration to this host on the shared storage.",
    answers: { 204: { description: "No remains are here" } },
    failures: ["conflict", "unavailable", "timeout", "refused"],
  }, async ({ uuid }) => {
    await vms.discardLeftover(uuid);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "MigrationCopies",
    access: "peer",
    method: "post",
    path: COPIES_PATH,
    tag: "Between hosts",
    summary: "Create, keep or remove the files for the local disks of a migration",
    description: "The source's record of the migration names the disks. Only unfinished copies are removed.",
    body: { schema: z.object({ step: z.enum(COPY_STEPS) }).openapi("MigrationCopyStep") },
    answers: { 204: { description: "It is done" } },
    timeoutClass: "storage",
    failures: ["conflict", "storage", "unavailable", "timeout", "refused"],
  }, async ({ uuid, body }) => {
    await vms.arrivingDisks(uuid, body.step);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "MigrationChunk",
    access: "peer",
    method: "put",
    path: COPIES_PATH,
    tag: "Between hosts",
    summary: "Write a part of a snapshot's file that a migration takes along",
    description: "The source's record of the migration must name the file, and its copy must be unfinished.",
    query: z.strictObject({
      source: Uuid.openapi({ description: "The host that the VM leaves" }),
      id: Uuid.openapi({ description: "The ID of the copies in its record" }),
      path: text("The file"),
      offset: text("In bytes").regex(/^\d{1,15}$/),
    }),
    hasBinaryBody: true,
    answers: { 204: { description: "It is on stable storage" } },
    timeoutClass: "storage",
    failures: ["conflict", "storage", "unavailable", "timeout"],
  }, async ({ uuid, query, request, exchange }) => {
    const buffer = new Uint8Array(CHUNK_BYTES);
    let length = 0;
    for await (const piece of binaryBody(request, (bytes) => exchange.connection.held?.streamed?.(bytes))) {
      if (length + piece.length > CHUNK_BYTES) {
        throw new VirtxError("invalid", msg`The body has more than ${CHUNK_BYTES} bytes`);
      }
      buffer.set(piece, length);
      length += piece.length;
    }
    await vms.receiveChunk(uuid, {
      ...query,
      offset: Number(query.offset),
      data: buffer.subarray(0, length),
    });
    return respondEmpty(204);
  });
}
