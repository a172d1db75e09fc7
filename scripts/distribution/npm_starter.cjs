// SPDX-License-Identifier: GPL-2.0-or-later
// The command `virtx` of the npm package. npm can only link Node scripts on all systems, so this one starts
// the client in Deno and stands in for it.
"use strict";
const { spawn } = require("node:child_process");
const { existsSync } = require("node:fs");
const { constants } = require("node:os");
const { dirname, join } = require("node:path");
const process = require("node:process");
const { isatty } = require("node:tty");
const settings = require("./settings.json");

const EX_UNAVAILABLE = 69;
const PARENT_CHECK_MS = 500;
const isWindows = process.platform === "win32";
const args = process.argv.slice(2);

function fail(message) {
  process.stderr.write(`virtx: ${message}\n`);
  process.exit(EX_UNAVAILABLE);
}

function findRuntime() {
  if (process.env.VIRTX_DENO) return process.env.VIRTX_DENO;
  const name = `@deno/${process.platform}-${process.arch}${process.platform === "linux" ? "-glibc" : ""}`;
  try {
    return join(dirname(require.resolve(`${name}/package.json`)), isWindows ? "deno.exe" : "deno");
  } catch {
    fail(
      `The runtime ${name} is not installed. Install virtx again with its optional dependencies, ` +
        `or set VIRTX_DENO to the path of Deno ${settings.denoVersion}`,
    );
  }
}

function environment() {
  const inherited = Object.entries(process.env).filter(([name]) => !settings.ignoredVariables.includes(name));
  return {
    // Windows Terminal has colours, but does not say so in the POSIX way.
    ...isWindows && process.env.WT_SESSION && { TERM: "xterm-256color" },
    ...Object.fromEntries(inherited),
    DENO_NO_UPDATE_CHECK: "1",
    VIRTX_ARGV0: __filename,
    VIRTX_STARTER_NODE: process.execPath,
  };
}

/** The standard streams, and the pipes of a shell's `<(…)`, which Node would close. */
function descriptors() {
  const passed = ["inherit", "inherit", "inherit"];
  for (const argument of args) {
    const [path, number] = /\/(?:dev|proc\/self)\/fd\/(\d+)$/.exec(argument) ?? [];
    if (path && existsSync(path)) passed[number] ??= Number(number);
  }
  return Array.from(passed, (descriptor) => descriptor ?? "ignore");
}

function forwardSignals(client) {
  // Ctrl-C reaches the client anyway. A second SIGINT would skip its question about a running operation.
  const isInteractive = isatty(0) && isatty(2);
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"]) {
    const arrivesAnyway = isWindows || (signal === "SIGINT" && isInteractive);
    process.on(signal, () => arrivesAnyway || client.kill(signal));
  }
}

/** The provider ends when its parent does, and that is this process instead of OpenTofu. */
function endWithParent() {
  const parent = process.ppid;
  setInterval(() => process.ppid === parent || process.exit(1), PARENT_CHECK_MS);
}

const runtime = findRuntime();
// Deno opens UNC paths only for programs that have all permissions.
const permissions = isWindows ? ["--allow-all"] : settings.permissions;
const program = join(__dirname, "..", "lib", "main.js");
const client = spawn(runtime, ["run", ...settings.flags, ...permissions, program, ...args], {
  stdio: descriptors(),
  env: environment(),
});
client.on("error", (error) => fail(`Cannot run ${runtime}: ${error.code}`));
client.on("exit", (code, signal) => process.exit(code ?? 128 + constants.signals[signal]));
forwardSignals(client);
if (args[0] === "provider" && args[1] === "serve") endWithParent();
