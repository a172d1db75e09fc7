// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../client/cluster.ts";
import { prefixGuard } from "./changes/prefix_policy.ts";
import { catalogueOf } from "./commands/catalogue.ts";
import type { Catalogue, Command, Context } from "./core/command.ts";
import { ExitCode } from "./core/exit_code.ts";
import { reportFailure, reportMistake } from "./core/failure.ts";
import type { Input } from "./core/input.ts";
import { Interrupts } from "./core/interrupts.ts";
import { isForPeople, parseFormat } from "./output/format.ts";
import { Printer } from "./output/printer.ts";
import { sanitize } from "./output/sanitize.ts";
import { OutputClosed, type Terminal, terminalOf } from "./output/terminal.ts";
import { parseDuration } from "./output/units.ts";
import { parse } from "./parse/parse.ts";
import type { CliFeature } from "./extension/feature.ts";

/** How the client was called. */
export interface Call {
  readonly args: readonly string[];
  /** "virtx", or "virtxd" if it was called by the daemon's name. */
  readonly program: string;
  readonly version: string;
  readonly features: readonly CliFeature[];
  /** Makes the insecure cluster of this host a secure one, or undoes that when the signal is aborted. */
  readonly secureCluster: (out: Terminal, signal: AbortSignal) => Promise<void>;
}

/** Runs a command of the client. Returns the exit code. */
export async function runClient(call: Call): Promise<ExitCode> {
  const { args, program, version } = call;
  const catalogue = catalogueOf(call.features);
  if (args[0] === "complete" && args[1] === "--") return await complete(call, catalogue);
  const request = parse(args, catalogue);
  switch (request.kind) {
    case "help": {
      const { help } = await import("./help/help.ts");
      const out = terminalOf(Deno.stdout, wantsColour(args));
      out.write(help(request.about, { catalogue, program, out }));
      return finish(ExitCode.ok, out, call);
    }
    case "version": {
      const { versionText } = await import("./run/version.ts");
      const out = terminalOf(Deno.stdout, false);
      out.write(versionText(version));
      return finish(ExitCode.ok, out, call);
    }
    case "mistake":
      return reportMistake(request, program, terminalOf(Deno.stderr, wantsColour(args)));
    case "run":
      for (const warning of request.input.flag("quiet") ? [] : request.warnings) {
        terminalOf(Deno.stderr, false).line(`${program}: warning: ${warning}`);
      }
      return await run(request.command, request.input, call, catalogue);
  }
}

/** Answers the completion scripts of the shells; see completion/scripts.ts. */
async function complete({ args, version }: Call, catalogue: Catalogue): Promise<ExitCode> {
  const { answer } = await import("./completion/answer.ts");
  const env = (name: string) => Deno.env.get(name);
  const timeoutMs = 150; // the user is waiting
  const options = { catalogue, env, version, now: Date.now(), timeoutMs };
  terminalOf(Deno.stdout, false).write(await answer(args.slice(2), options));
  return ExitCode.ok;
}

async function run(command: Command, input: Input, call: Call, catalogue: Catalogue): Promise<ExitCode> {
  const colour = wantsColour(call.args);
  const out = terminalOf(Deno.stdout, colour);
  const err = terminalOf(Deno.stderr, colour);
  await using resources = new AsyncDisposableStack();
  try {
    const timeout = input.string("timeout");
    const timeoutMs = timeout === undefined ? undefined : parseDuration(timeout, "--timeout");
    const interrupts = resources.use(new Interrupts(timeoutMs));
    const format = parseFormat(input.string("output") ?? "table");
    const headers = !input.flag("no-headers");
    const connection: { cluster?: Promise<Cluster> } = {};
    const printer = new Printer(out, format, headers, input.flag("quiet"));
    const prose = isForPeople(format) ? out : err;
    const context: Context = {
      program: call.program,
      version: call.version,
      catalogue,
      hostDetailSources: call.features.flatMap(({ hostDetails }) => hostDetails ?? []),
      vmDetailSources: call.features.flatMap(({ vmDetails }) => vmDetails ?? []),
      loginMethods: call.features.flatMap(({ loginMethod }) => loginMethod ?? []),
      out: prose,
      err,
      printer,
      options: { format, headers, quiet: input.flag("quiet"), timeoutMs },
      env: (name) => Deno.env.get(name),
      interrupts,
      signal: interrupts.signal,
      now: Date.now,
      secureCluster: () => call.secureCluster(prose, interrupts.signal),
      cluster: () =>
        connection.cluster ??= connect(command, input, call, {
          signal: interrupts.signal,
          resources,
          err,
          printer,
        }),
    };
    const { run } = await command.load();
    const showEffects = (): void => {
      const { predicted, actual } = printer.effects;
      if (!input.flag("quiet")) {
        printer.effects.show(err, (input.flag("dry-run") || input.flag("check") ? predicted : actual).items);
      }
    };
    const code = await run(context, input).finally(showEffects).catch(async (error) => {
      await printer.finish(false); // what was done before the failure
      throw error;
    });
    await printer.finish(code === ExitCode.ok);
    if (code === ExitCode.ok && connection.cluster) await learn(await connection.cluster, input);
    return finish(code, out, call);
  } catch (error) {
    if (error instanceof OutputClosed) return finish(ExitCode.ok, out, call);
    return reportFailure(error, call.program, err, command.flags);
  }
}

/** The exit code of a command. It cannot be `ok` if output was lost. */
function finish(code: ExitCode, out: Terminal, { args, program }: Call): ExitCode {
  if (out.failure === undefined) return code;
  reportFailure(out.failure, program, terminalOf(Deno.stderr, wantsColour(args)));
  return code === ExitCode.ok ? ExitCode.output : code;
}

/** Any value of NO_COLOR but an empty one turns colours off (no-color.org). */
function wantsColour(args: readonly string[]): boolean {
  return !Deno.env.get("NO_COLOR") && !args.includes("--no-color");
}

/** Learns what the next commands need to trust the cluster's hosts. */
async function learn(cluster: Cluster, input: Input): Promise<void> {
  if (!cluster.server.endpoint.startsWith("https:")) return; // it has no certificates
  const { learnAuthorities } = await import("./config/authorities.ts");
  const [servers, profile] = [input.string("server"), input.string("profile")];
  await learnAuthorities(cluster, { servers, profile, env: (name) => Deno.env.get(name) }, Date.now());
}

async function connect(
  command: Command,
  input: Input,
  { program, version, features }: Call,
  { signal, resources, err, printer }: {
    readonly signal: AbortSignal;
    readonly resources: AsyncDisposableStack;
    readonly err: Terminal;
    readonly printer: Printer;
  },
): Promise<Cluster> {
  const { openCluster } = await import("./config/servers.ts");
  const cluster = await openCluster({
    servers: input.string("server"),
    profile: input.string("profile"),
    env: (name) => Deno.env.get(name),
    version,
    signal,
    renews: true,
    noWait: input.flag("no-wait") && !input.flag("wait"),
    guard: prefixGuard(command, input, { err, signal }),
    deletedVmSources: features.flatMap(({ deletedVms }) => deletedVms ?? []),
    onEffects: (effects, isDryRun) => printer.effects[isDryRun ? "predicted" : "actual"].add(effects),
    onWarning: (text) => err.line(err.colours.paint(`${program}: ${sanitize(text)}`, "yellow")),
  });
  resources.use(cluster.server);
  cluster.server.acceptsLosses = input.flag("yes");
  return cluster;
}
