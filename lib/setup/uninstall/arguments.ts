// SPDX-License-Identifier: GPL-2.0-or-later
import { paragraph, section } from "../../cli/help/layout.ts";
import { PREVIOUS_VERSION } from "../../model/cluster/previous_release.ts";
import { didYouMean } from "../../model/suggest.ts";
import type { Destination } from "./dependency.ts";

export interface UninstallOptions {
  readonly destination: Destination;
  readonly isDryRun: boolean;
  readonly yes: boolean;
  readonly json: boolean;
}

export type UninstallRequest =
  | { readonly kind: "help" }
  | { readonly kind: "mistake"; readonly message: string }
  | ({ readonly kind: "uninstall" } & UninstallOptions);

const FLAGS = ["--downgrade", "--dry-run", "--yes", "--output", "--help"];

/** Reads the arguments behind `virtxd uninstall`. */
export function parseUninstallArguments(args: readonly string[]): UninstallRequest {
  if (args.includes("--help") || args.includes("-h")) return { kind: "help" };
  const mistake = (message: string): UninstallRequest => ({ kind: "mistake", message });
  let destination: Destination = "libvirt";
  let isDryRun = false;
  let yes = false;
  let json = false;
  const rest = args.flatMap((arg) => /^(--downgrade|--output)=(.*)$/s.exec(arg)?.slice(1) ?? [arg]);
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (arg === "--dry-run") isDryRun = true;
    else if (arg === "--yes" || arg === "-y") yes = true;
    else if (arg === "--output" || arg === "-o") {
      if (rest.shift() !== "json") return mistake("--output only supports json");
      json = true;
    } else if (arg === "--downgrade") {
      const wanted = rest.shift();
      if (wanted !== PREVIOUS_VERSION && `${wanted}.0` !== PREVIOUS_VERSION) {
        return mistake(`--downgrade needs ${PREVIOUS_VERSION}, the only version that a host can go back to`);
      }
      destination = PREVIOUS_VERSION;
    } else return mistake(`it takes no argument ${arg}${didYouMean(arg, FLAGS)}`);
  }
  if (json && !isDryRun) return mistake("--output needs --dry-run");
  return { kind: "uninstall", destination, isDryRun, yes, json };
}

export function uninstallHelp(): string {
  return [
    paragraph(
      "Returns this host to plain libvirt, or prepares it for the previous version. It lists what " +
        "depends on this version, and changes nothing while there is an obstacle. Otherwise it asks you, " +
        "and removes virtxd's traces from the host and the disks. VMs and backups stay, and guests keep " +
        "running. It can be repeated after an interruption.",
    ),
    "Usage: virtxd uninstall [options]\n",
    section("Options", [
      ["--downgrade <version>", "Prepare for that version. virtxd keeps running until you replace it."],
      ["--dry-run", "Only list. The exit code is 1 if there is an obstacle."],
      ["-o, --output json", "With --dry-run: print JSON."],
      ["-y, --yes", "Do not ask."],
      ["-h, --help", "Print this."],
    ]),
    section("Examples", [
      ["virtxd uninstall --dry-run", "What would stop working without virtxd."],
      [`virtxd uninstall --downgrade ${PREVIOUS_VERSION}`, "Before you install that version again."],
    ]),
  ].join("\n");
}
