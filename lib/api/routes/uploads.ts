// SPDX-License-Identifier: GPL-2.0-or-later
import { binaryBody } from "../../http/body.ts";
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { UPLOAD_DAYS } from "../../model/ova.ts";
import { pathProblem } from "../../model/rules.ts";
import type { Upload, Uploads } from "../../storage/uploads.ts";
import { int64, text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";

const UploadSchema = z.object({
  path: text("Its folder, for ImageAdd and OvaGet"),
  files: z.array(
    z.object({ name: text("Its name"), size: int64("The bytes that have arrived") }).openapi("UploadedFile"),
  ),
}).openapi("Upload") satisfies z.ZodType<Upload>;

/** Uploads are for admins, like the images and imports that use them. */
export function addUploadOperations(
  endpoints: Endpoints,
  uploads: Uploads,
): void {
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;
  const common = { access: "admin", path: "/uploads/{name}", tag: "Images", failures } as const;
  const bytes = (what: string) => text(what).regex(/^\d{1,15}$/, "must be a number of bytes");

  endpoints.add(
    {
      ...common,
      id: "UploadGet",
      method: "get",
      summary: "Show how far an upload is",
      answers: { 200: { description: "Its files; none if it has not begun", schema: UploadSchema } },
    },
    async ({ name }) =>
      respondJson(200, await endpoints.onStorage("read an upload", () => uploads.get(name))),
  );

  endpoints.add({
    ...common,
    id: "UploadPut",
    method: "put",
    summary: "Upload a file or a part of it",
    description: `An upload is a folder with a name of your choice. It expires after ${UPLOAD_DAYS} days.`,
    query: z.strictObject({
      file: text("The file's name").refine(
        (name) => !name.includes("/") && !pathProblem(`/${name}`),
        "must be a file name",
      ),
      size: bytes("The size of the whole file"),
      offset: bytes("Where the body goes: at most the bytes that have arrived").optional(),
    }),
    hasBinaryBody: true,
    answers: { 204: { description: "The body is on stable storage" } },
    dryRun: ({ name, query }) => uploads.write(name, partOf(query)),
  }, async ({ name, query, request }) => {
    await endpoints.onStorage("upload a file", () => uploads.write(name, partOf(query), binaryBody(request)));
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    id: "UploadDelete",
    method: "delete",
    summary: "Delete an upload",
    answers: { 204: { description: "It is gone" } },
    dryRun: ({ name }) => uploads.get(name),
  }, async ({ name }) => {
    await endpoints.onStorage("delete an upload", () => uploads.delete(name));
    return respondEmpty(204);
  });
}

function partOf(
  { file, size, offset }: { file: string; size: string; offset?: string | undefined },
): Parameters<Uploads["write"]>[1] {
  return { file, size: Number(size), offset: Number(offset ?? 0) };
}
