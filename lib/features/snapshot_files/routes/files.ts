// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { SnapshotName } from "../../../api/routes/vms/snapshots.ts";
import { GuestFilesSchema, GuestPathQuery, WITH_FILE_RESTORE } from "../../../api/routes/vms/guest_files.ts";
import { BYTES_TYPE, respond, respondJson } from "../../../http/respond.ts";
import { msg } from "../../../model/message.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import * as z from "../../../wire/zod.ts";
import type { SnapshotBrowsing } from "../server/browsing.ts";

/** Its code is loaded by the first call. */
export type LazyBrowsing = () => Promise<SnapshotBrowsing>;

const COMMON = {
  access: "admin",
  forTeams: WITH_FILE_RESTORE,
  method: "get",
  tag: "Snapshots",
  query: z.strictObject({ name: SnapshotName, ...GuestPathQuery.shape }),
  failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
} as const;

export function addSnapshotFileOperations({ endpoints }: RouteContext, browsing: LazyBrowsing): void {
  endpoints.add(
    {
      ...COMMON,
      id: "SnapshotFileList",
      path: "/vms/{uuid}/snapshots/files",
      summary: "List the guest's files in a snapshot of a VM",
      description: "This host needs guestfish, and the pools of the VM's disks. The VM may run.",
      answers: { 200: { description: "The entries of a directory, or one file", schema: GuestFilesSchema } },
    },
    ({ uuid, query: { name, path, filesystem }, request }) =>
      onStorage(msg`Cannot list the files of snapshot "${name}"`, async () => {
        await using files = await (await browsing()).open(uuid, name, filesystem, request.signal);
        return respondJson(200, await files.list(path));
      }),
  );

  const schema = z.string().openapi({ format: "binary" });
  endpoints.add(
    {
      ...COMMON,
      id: "SnapshotFileGet",
      path: "/vms/{uuid}/snapshots/file",
      summary: "Fetch a guest's file from a snapshot of a VM",
      description: "A directory is sent as a tar archive. A read error breaks the connection.",
      answers: { 200: { description: "The content", type: BYTES_TYPE, schema } },
    },
    ({ uuid, query: { name, path, filesystem }, request }) =>
      onStorage(msg`Cannot fetch a file from snapshot "${name}"`, async () => {
        await using held = new AsyncDisposableStack();
        const files = held.use(await (await browsing()).open(uuid, name, filesystem, request.signal));
        const body = await files.fetch(path);
        held.move();
        return respond(200, body, BYTES_TYPE);
      }),
  );
}
