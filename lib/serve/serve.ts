// SPDX-License-Identifier: GPL-2.0-or-later
import { ExitCode } from "../cli/core/exit_code.ts";
import { terminalOf } from "../cli/output/terminal.ts";
import {
  ConfigError,
  describeConfig,
  type Flags,
  loadConfig,
  type ResolvedConfig,
} from "../daemon/config.ts";
import type { Config } from "../daemon/settings.ts";
import { type ErrorKind, errorMessage } from "../model/error.ts";
import { parseServeArguments } from "./serve_arguments.ts";

/** `virtxd [serve]`: runs the daemon until a signal ends it. Returns the exit code. */
export async function serve(args: readonly string[], version: string): Promise<ExitCode> {
  const request = parseServeArguments(args);
  switch (request.kind) {
    case "help": {
      const { serveHelp } = await import("./serve_help.ts");
      return print(serveHelp());
    }
    case "version": {
      const { versionText } = await import("../cli/run/version.ts");
      return print(versionText(version));
    }
    case "mistake":
      complain(request.messages.map((message) => `virtxd: ${message}; see virtxd --help\n`).join(""));
      return ExitCode.usage;
    case "check":
      return await withConfig(request.flags, async (config) => {
        for (const warning of config.warnings) complain(`virtxd: ${warning}\n`);
        const printed = print(describeConfig(config));
        return printed === ExitCode.ok ? await checkStart(config.values) : printed;
      });
    case "serve":
      (await import("./no_debugger.ts")).keepDebuggerClosed();
      return await withConfig(request.flags, async (config) => {
        (await import("./runtime.ts")).prepareRuntime();
        const { runDaemon } = await import("../daemon/run.ts");
        const { remoteSetup } = await import("../setup/remote_setup.ts");
        const { SERVER_FEATURES } = await import("../features/server.ts");
        await upgradeOwnUnit();
        const failure = await runDaemon(config, version, SERVER_FEATURES, remoteSetup);
        return failure === undefined ? ExitCode.ok : exitCodeOf(failure);
      });
  }
}

/** The first start of a new version is the one step that every kind of upgrade takes. */
async function upgradeOwnUnit(): Promise<void> {
  const { testHooks } = await import("../daemon/test_hooks.ts");
  if (testHooks(Deno.env).root !== undefined) return;
  const { upgradeUnit } = await import("../setup/unit_upgrade.ts");
  await upgradeUnit().catch((error) => complain(`virtxd: cannot upgrade its unit: ${errorMessage(error)}\n`));
}

/** Tells whether this host has the credentials that a start with this configuration needs. */
async function checkStart(config: Config): Promise<ExitCode> {
  if (config.listen.length === 0) return ExitCode.ok; // it needs none
  const { openClientAuthorities, openCredentials } = await import("../daemon/credentials.ts");
  const { Directories } = await import("../daemon/start_context.ts");
  const { StartFailure } = await import("../daemon/start_failure.ts");
  const { testHooks } = await import("../daemon/test_hooks.ts");
  try {
    const credentials = await openCredentials(config, new Directories(testHooks(Deno.env).root));
    await openClientAuthorities(config, credentials);
    return ExitCode.ok;
  } catch (error) {
    if (!(error instanceof StartFailure)) throw error;
    complain(`virtxd: ${error.message}: ${error.hint}\n`);
    return exitCodeOf(error.kind);
  }
}

/** The exit code of the daemon after a failure that it could not recover from. */
function exitCodeOf(kind: ErrorKind): ExitCode {
  if (kind === "internal") return ExitCode.internal;
  if (kind === "invalid") return ExitCode.config;
  return kind === "denied" ? ExitCode.denied : ExitCode.unavailable;
}

/** Prints the requested text. Returns the exit code. */
function print(text: string): ExitCode {
  const out = terminalOf(Deno.stdout, false);
  out.write(text);
  if (out.failure === undefined) return ExitCode.ok;
  complain(`virtxd: ${out.failure.message}\n`);
  return ExitCode.output;
}

function complain(text: string): void {
  terminalOf(Deno.stderr, false).write(text);
}

/** Continues with the configuration, or prints everything that is wrong with it. */
async function withConfig(
  flags: Flags,
  next: (config: ResolvedConfig) => Promise<ExitCode>,
): Promise<ExitCode> {
  let config;
  try {
    config = await loadConfig(flags, Deno.env.toObject());
  } catch (error) {
    if (!(error instanceof ConfigError)) throw error;
    complain(error.problems.map(({ where, message }) => `virtxd: ${where}: ${message}\n`).join(""));
    return error.problems.every(({ source }) => source === "flag") ? ExitCode.usage : ExitCode.config;
  }
  return await next(config);
}
