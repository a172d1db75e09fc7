// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "./errno.ts";
import { CALL_KINDS, type FileCall, type Files } from "./files.ts";
import { type FileReply, type FileRequest, isAsGuarded, toFailure, type WriteGuard } from "./files_port.ts";
import type { LocalFiles } from "./local_files.ts";

/** These change nothing on a wrong storage. They only must not succeed there. */
const HARMLESS_WRITES: readonly FileCall[] = ["syncDirectory", "syncDirectoryIfAny"];

/** Carries out a request. Never rejects. */
export async function replyTo(
  files: LocalFiles,
  { id, call, args, provided }: FileRequest,
): Promise<FileReply> {
  try {
    const isRead = CALL_KINDS[call] === "read";
    const operation: (...args: never[]) => Promise<unknown> = files[call];
    const carryOut = (): Promise<unknown> => operation.apply(files, args as never[]);
    if (provided && HARMLESS_WRITES.includes(call)) {
      return { id, value: await files.beside(() => requireUnchanged(files, provided), carryOut) };
    }
    if (provided && !isRead) await requireUnchanged(files, provided);
    const value = await carryOut();
    if (provided && isRead && Array.isArray(value) && value.includes(undefined)) {
      await requireUnchanged(files, provided); // otherwise the storage itself may be missing
    }
    return { id, value };
  } catch (error) {
    return { id, failure: toFailure(error) };
  }
}

/** Checks that the file is still as it was. @throws PosixError unavailable */
async function requireUnchanged(files: Files, guard: WriteGuard): Promise<void> {
  const { path } = guard;
  if (isAsGuarded(await files.mountedFile(path), guard)) return;
  throw new PosixError(
    "ESTALE",
    `"${path}" is not there as it was: is the storage still mounted?`,
    "unavailable",
  );
}
