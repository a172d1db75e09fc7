// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../client/routes.ts";
import { sendFile } from "../../client/upload.ts";
import { ask, request } from "../live/api.ts";
import { carryOut } from "../live/changes.ts";

/** A valid name for the image of a file. */
export function imageName({ name }: File): string {
  return name.replace(/\.\w+$/, "").replace(/[^\w.]+/g, "-").replace(/^[-_.]+/, "").slice(0, 63) || "cd";
}

/** Adds a file as an ISO image, and returns its name. Choosing the same file again resumes. */
export async function uploadIso(file: File, say: (state: string) => void): Promise<string> {
  if (!/\.iso$/i.test(file.name)) throw new Error(`${file.name} is not an .iso file`);
  const image = imageName(file);
  if ((await ask("GET /images")).items.some(({ name }) => name === image)) {
    throw new Error(`The image ${image} exists; choose it, or rename your file`);
  }
  await withUpload(file, say, (from) => carryOut("POST /images", { body: { name: image, from } }));
  return image;
}

/** Uploads a file, lets `use` take it from its path, and deletes it. */
export async function withUpload<T>(
  file: File,
  say: (state: string) => void,
  use: (path: string) => Promise<T>,
): Promise<T> {
  const { path, remove } = await uploadFile(file, say);
  try {
    return await use(path);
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
