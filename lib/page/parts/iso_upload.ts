// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../client/routes.ts";
import { sendFile } from "../../client/upload.ts";
import { imageNameProblem } from "../../model/storage/image.ts";
import { ApiError, ask, request } from "../live/api.ts";
import { call, type Sent } from "../live/calls.ts";
import type { Operation } from "../live/messages.ts";

/** A valid name for the image of a file. */
export function imageName({ name }: File): string {
  return name.replace(/\.\w+$/, "").replace(/[^\w.]+/g, "-").replace(/^[-_.]+/, "").slice(0, 63) || "cd";
}

/** Adds a file as an ISO image, and returns its name. Choosing the same file again resumes. */
export async function uploadIso(file: File, say: (state: string) => void): Promise<string> {
  if (!/\.iso$/i.test(file.name)) throw new Error(`${file.name} is not an .iso file`);
  const image = imageName(file);
  await uploadImage(file, { name: image }, (state) => typeof state === "string" && say(state));
  return image;
}

/** Adds a file as an image. Its name is checked before gigabytes are sent. */
export async function uploadImage(
  file: File,
  { name, checksum }: { readonly name: string; readonly checksum?: string | undefined },
  report: (progress: Operation | string) => void,
): Promise<Sent<unknown>> {
  const isTaken = (await ask("GET /images")).items.some((image) => image.name === name);
  const message = isTaken ? "is taken by another image" : imageNameProblem(name);
  if (message) throw new ApiError(`The name ${name} ${message}`, 0, [{ field: "name", message }]);
  const { path: from, remove } = await uploadFile(file, report);
  try {
    return await call("POST /images", { body: { name, from, checksum } }).send(report);
  } finally {
    await remove();
  }
}

/** Uploads a file. It expires unless it is removed before. */
export async function uploadFile(
  file: File,
  say: (state: string) => void,
): Promise<{ readonly path: string; readonly remove: () => Promise<unknown> }> {
  const name = `${file.size}-${file.lastModified}`, upload = await ask("GET /uploads/{name}", { name });
  await sendFile(
    upload,
    file,
    async (query, start, end) => {
      const { method, path } = requestFor("PUT /uploads/{name}", { name, query, body: file.stream });
      const response = await fetch(path, { method, body: file.slice(start, end) }).catch(() => {
        throw new Error("The upload was interrupted; choose the file again to resume");
      });
      if (!response.ok) {
        throw new Error((await response.json().catch(() => ({}))).detail ?? response.statusText);
      }
    },
    (done) => say(`Uploading: ${Math.floor(100 * done / file.size)}%`),
  );
  say("Checking…");
  return {
    path: `${upload.path}/${file.name}`,
    remove: () => request("DELETE /uploads/{name}", { name }).catch(() => {}),
  };
}
