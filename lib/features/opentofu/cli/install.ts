// SPDX-License-Identifier: GPL-2.0-or-later
import { resolve } from "node:path";
import { homeOf } from "../../../cli/config/paths.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { VirtxError } from "../../../model/error.ts";
import { IS_WINDOWS } from "../../../posix/platform.ts";
import { UserFiles } from "../../../posix/user_files.ts";

/** What `virtx/virtx` is short for in OpenTofu and in Terraform. Neither is contacted. */
const DEFAULT_REGISTRIES = ["registry.opentofu.org", "registry.terraform.io"] as const;

/** Lock files record the script's version and hash, so neither may change with a release of virtx. */
const VERSION = "1.0.0";
const SCRIPT = '#!/bin/sh\nexec "${VIRTX_PROGRAM:-virtx}" provider serve\n';

/** `provider install`. */
export async function run({ env, err, printer }: Context, input: Input): Promise<ExitCode> {
  if (IS_WINDOWS) {
    throw new VirtxError("unimplemented", "The provider runs on Linux and macOS; on Windows, use it in WSL");
  }
  const directory = resolve(input.string("directory") ?? defaultDirectory(env));
  const platform = `${Deno.build.os}_${Deno.build.arch === "aarch64" ? "arm64" : "amd64"}`;
  using files = UserFiles.open();
  for (const registry of DEFAULT_REGISTRIES) {
    const packageDirectory = `${directory}/${registry}/virtx/virtx/${VERSION}/${platform}`;
    files.makeDirectory(packageDirectory, 0o755);
    const { uid } = await Deno.stat(packageDirectory);
    const path = `${packageDirectory}/terraform-provider-virtx_v${VERSION}`;
    files.replace(path, SCRIPT, { mode: 0o755, owner: uid ?? 0 });
  }
  if (!env("VIRTX_PROGRAM") && !await isOnPath("virtx", env("PATH") ?? "")) {
    err.line("warning: virtx is not on the PATH; add it, or set VIRTX_PROGRAM to its path");
  }
  printer.done(
    { name: "virtx/virtx", version: VERSION, directory },
    sanitize(`Installed the provider virtx/virtx in ${directory}. Run tofu init next.`),
  );
  return ExitCode.ok;
}

function defaultDirectory(env: Context["env"]): string {
  const home = homeOf(env);
  if (home === undefined) throw new VirtxError("invalid", "HOME is not set; pass --directory");
  return `${home}/.terraform.d/plugins`;
}

async function isOnPath(program: string, path: string): Promise<boolean> {
  const found = await Promise.allSettled(path.split(":").map((entry) => Deno.stat(`${entry}/${program}`)));
  return found.some(({ status }) => status === "fulfilled");
}
