// SPDX-License-Identifier: GPL-2.0-or-later
import { respondFile } from "../api/browser/files.ts";
import { probeCommand } from "../iscsi/probe_command.ts";
import { Libc } from "../posix/libc.ts";

/**
 * `virtxd --self-test`, for the build: uses what depends on the form of the executable, and needs neither
 * root nor libvirt. A Worker reads an embedded file, then the program runs itself to print its version.
 */
export async function selfTest(): Promise<void> {
  const worker = new Worker(Deno.mainModule, { type: "module", name: "self-test" });
  const { data } = await new Promise<MessageEvent<string>>((resolve) => worker.onmessage = resolve);
  worker.terminate();
  if (!/^<!doctype html>/i.test(data)) throw new Error("the embedded web UI is damaged");

  using libc = Libc.open();
  const [program = "", ...args] = probeCommand(libc).with(-1, "--version");
  Deno.exitCode = (await new Deno.Command(program, { args, cwd: "/" }).spawn().status).code;
}

/** The Worker's part of {@link selfTest}. */
export async function reportEmbeddedFile(port: Pick<MessagePort, "postMessage">): Promise<void> {
  const response = await respondFile(new Request("http://localhost/"), "page.html");
  port.postMessage(await response.text());
}
