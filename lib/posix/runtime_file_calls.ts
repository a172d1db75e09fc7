// SPDX-License-Identifier: GPL-2.0-or-later
import { PosixError } from "./errno.ts";
import type { FileCalls } from "./file_calls.ts";

/** For the client without FFI. Windows ignores the modes: a file inherits the ACL of its directory. */
export function runtimeFileCalls(): FileCalls {
  return {
    createNew(path, mode) {
      const file = Deno.openSync(path, { write: true, createNew: true, mode });
      return {
        writeAt(bytes, offset) {
          file.seekSync(offset, Deno.SeekMode.Start);
          return file.writeSync(bytes);
        },
        truncate: (length) => file.truncateSync(length),
        setAccess(access) {
          // By descriptor, since the directory's owner could swap the file for a link. Only node:fs can.
          const fs = globalThis.process.getBuiltinModule("node:fs");
          const fd = fs.openSync(path, fs.constants.O_RDONLY | fs.constants.O_NOFOLLOW);
          try {
            fs.fchownSync(fd, access.owner, fs.fstatSync(fd).gid);
            fs.fchmodSync(fd, access.mode);
          } finally {
            fs.closeSync(fd);
          }
        },
        sync: () => file.syncSync(),
        [Symbol.dispose]: () => file.close(),
      };
    },
    rename: (from, to) => Deno.renameSync(from, to),
    unlink(path) {
      if (Deno.lstatSync(path).isDirectory) throw new PosixError("EISDIR", "Is a directory (EISDIR)");
      Deno.removeSync(path);
    },
    mkdir: (path, mode) => Deno.mkdirSync(path, { mode }),
    chmod: (path, mode) => Deno.chmodSync(path, mode),
    symlink: (target, path) => Deno.symlinkSync(target, path),
    [Symbol.dispose]: () => {},
  };
}
