// SPDX-License-Identifier: GPL-2.0-or-later
/** Where this program runs. The daemon is always on Linux with FFI; the npm package never has FFI. */

export const IS_WINDOWS: boolean = Deno.build.os === "windows";

/** Whether glibc can be called. If not, the program has the permissions to use the runtime's own calls. */
export function hasLibc(): boolean {
  return Deno.build.os === "linux" && Deno.permissions.querySync({ name: "ffi" }).state === "granted";
}

/** The Node executable that runs the npm package's starter. Undefined in the other forms. */
export function starterNode(): string | undefined {
  return Deno.env.get("VIRTX_STARTER_NODE");
}
