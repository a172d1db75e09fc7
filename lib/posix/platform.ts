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

/** The name that the executable was called by, as in `argv[0]`. It may lack a directory. */
export async function invocationName(): Promise<string> {
  // The launcher of the self-extracting form passes the name on. For the compiled form, the process has it.
  return Deno.env.get("VIRTX_ARGV0") ?? invocationNameInGlibc() ??
    (await import("node:process")).default.argv0;
}

/** Avoids node:process, which starts Node's compatibility layer and so slows a short command by half. */
function invocationNameInGlibc(): string | undefined {
  if (!hasLibc()) return undefined;
  try {
    const libc = Deno.dlopen("libc.so.6", { program_invocation_name: { type: "pointer" } });
    const variable = libc.symbols.program_invocation_name;
    const text = variable && new Deno.UnsafePointerView(variable).getPointer();
    const name = text ? Deno.UnsafePointerView.getCString(text) : undefined;
    libc.close();
    return name;
  } catch {
    return undefined; // another C library
  }
}
