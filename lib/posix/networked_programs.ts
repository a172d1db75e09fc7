// SPDX-License-Identifier: GPL-2.0-or-later
import { FilePrograms } from "./file_programs.ts";
import type { Files } from "./files.ts";
import type { Libc } from "./libc.ts";

/** Runs programs as Files does, but from this thread: the storage's Worker denies them sockets. */
export function networkedPrograms(
  libc: Pick<Libc, "findKernelFile">,
): Pick<Files, "run" | "stop" | "activity"> {
  const programs = new FilePrograms();
  return {
    run: (path, id, program) => programs.run(path, id, program),
    stop: (id) => Promise.resolve(programs.stop(id)),
    activity(_, id) {
      const io = libc.findKernelFile(`/proc/${programs.pidOf(id)}/io`) ?? "";
      // In whole MiB, so that keepalives do not count as progress.
      return Promise.resolve(io.replaceAll(/\d+/g, (count) => String(Math.floor(Number(count) / 2 ** 20))));
    },
  };
}
