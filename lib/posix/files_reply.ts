// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "./errno.ts";
import { runSteps } from "./file_steps.ts";
import { CALL_KINDS, type FileCall, type FileStep } from "./files.ts";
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
    const value = call === "sequence"
      ? await runSteps(
        args[1] as readonly FileStep[],
        ([call, ...args], isFirst) => guarded(files, { call, args, provided }, !isFirst),
      )
      : await guarded(files, { call, args, provided });
    return { id, value };
  } catch (error) {
    return { id, failure: toFailure(error) };
  }
}

/** Makes a call, with the check that it needs. @param isFresh see Files.sequence */
async function guarded(
  files: LocalFiles,
  { call, args, provided }: Pick<FileRequest, "call" | "args" | "provided">,
  isFresh: boolean = false,
): Promise<unknown> {
  const isRead = CALL_KINDS[call] === "read";
  const operation: (...args: never[]) => Promise<unknown> = files[call];
  const carryOut = (): Promise<unknown> => operation.apply(files, args as never[]);
  if (provided && HARMLESS_WRITES.includes(call)) {
    return await files.beside(() => requireUnchanged(files, provided), carryOut);
  }
  if (provided && !isRead) await requireUnchanged(files, provided, isFresh);
  const value = await carryOut();
  if (provided && isRead && Array.isArray(value) && value.includes(undefined)) {
    await requireUnchanged(files, provided); // otherwise the storage itself may be missing
  }
  if (provided && call === "create") await removeIfMisplaced(files, provided, String(args[0]));
  return value;
}

/**
 * An unmount between the check and the creation puts a file below the mount point, where nothing would ever
 * remove it. Only a temporary name is certain to be no other file's.
 */
async function removeIfMisplaced(files: LocalFiles, guard: WriteGuard, path: string): Promise<void> {
  if (!path.endsWith(".tmp")) return;
  try {
    await requireUnchanged(files, guard, true);
  } catch (error) {
    await files.unlink(path).catch(() => {}); // the unmount is the failure to report
    throw error;
  }
}

/** Checks that the file is still as it was. @throws PosixError unavailable */
async function requireUnchanged(files: LocalFiles, guard: WriteGuard, isFresh?: boolean): Promise<void> {
  const { path } = guard;
  if (isAsGuarded(await files.mountedFile(path, isFresh), guard)) return;
  throw new PosixError(
    "ESTALE",
    `"${path}" is not there as it was: is the storage still mounted?`,
    "unavailable",
  );
}
