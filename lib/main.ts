// SPDX-License-Identifier: GPL-2.0-or-later
import type { Terminal } from "./cli/output/terminal.ts";
import { whenOrphaned } from "./posix/orphan.ts";
import { invocationName, starterNode } from "./posix/platform.ts";
import { hideProxyVariables } from "./posix/proxy_variables.ts";

/** The name under which the executable is the client alone. */
const CLIENT = "virtx";

/**
 * Environment variables that the runtime obeys everywhere, although they are meant for other programs. They
 * could make the API listen somewhere else, or weaken TLS.
 */
const IGNORED_VARIABLES: readonly string[] = [
  "DENO_SERVE_ADDRESS",
  "DENO_TRUST_PROXY_HEADERS",
  "DENO_CERT",
  "DENO_NODE_USE_OPENSSL_CA",
  "NODE_EXTRA_CA_CERTS",
  "NODE_OPTIONS",
  "NODE_TLS_REJECT_UNAUTHORIZED",
  "NODE_USE_ENV_PROXY",
  "NODE_USE_SYSTEM_CA",
];

/**
 * Runs the executable with its arguments. Returns the exit code. Code is loaded when it is needed, so that
 * the client does not wait for the daemon's, and neither of them for help.
 *
 * @param version of virtxd
 */
export async function main(args: readonly string[], version: string): Promise<number> {
  for (const name of IGNORED_VARIABLES) Deno.env.delete(name); // before anything connects or listens
  hideProxyVariables();
  // An unknown store would fail every request. Requests with credentials use no store at all.
  if (!/^((system|mozilla),?)*$/.test(Deno.env.get("DENO_TLS_CA_STORE") ?? "")) {
    Deno.env.delete("DENO_TLS_CA_STORE");
  }
  const [command, ...rest] = args;
  if (starterNode() || await calledAs() === CLIENT) return await client(args, CLIENT, version);
  if (command === undefined || command.startsWith("-")) return await serve(args, version);
  if (command === "serve") return await serve(rest, version);
  if (command === "init" || command === "join" || command === "leave" || command === "install") {
    const { setup } = await import("./setup/setup.ts");
    return await setup(command, rest);
  }
  if (command === "recover") {
    const { recoverCommand } = await import("./recovery/command.ts");
    return await recoverCommand(rest);
  }
  if (command === "uninstall") {
    const { uninstallCommand } = await import("./setup/uninstall/command.ts");
    const { DEPENDENCIES } = await import("./features/uninstall.ts");
    return await uninstallCommand(rest, DEPENDENCIES);
  }
  if (command === "doctor") {
    const { doctor } = await import("./doctor/doctor.ts");
    return await doctor(rest, version);
  }
  return await client(args, "virtxd", version);
}

async function serve(args: readonly string[], version: string): Promise<number> {
  const { serve } = await import("./serve/serve.ts");
  return await serve(args, version);
}

async function client(args: readonly string[], program: string, version: string): Promise<number> {
  const [{ runClient }, { CLI_FEATURES }] = await Promise.all([
    import("./cli/main.ts"),
    import("./features/cli.ts"),
  ]);
  // A starter that is killed cannot pass that on, and the command would go on changing the cluster.
  using _watch = starterNode() ? whenOrphaned(() => Deno.kill(Deno.pid, "SIGTERM")) : undefined;
  return await runClient({ args, program, version, features: CLI_FEATURES, secureCluster });
}

async function secureCluster(out: Terminal, signal: AbortSignal): Promise<void> {
  if (starterNode()) {
    const { VirtxError } = await import("./model/error.ts");
    throw new VirtxError(
      "unimplemented",
      "The npm package cannot set up hosts; run virtxd cluster secure on one",
    );
  }
  const { secureCluster } = await import("./setup/secure.ts");
  const { Report } = await import("./setup/report.ts");
  await secureCluster(new Report(out), signal);
}

/** The last part of the name that the executable was called by, which may be a link. */
async function calledAs(): Promise<string> {
  const name = await invocationName();
  return name.slice(name.lastIndexOf("/") + 1);
}
