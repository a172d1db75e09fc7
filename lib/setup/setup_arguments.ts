// SPDX-License-Identifier: GPL-2.0-or-later
import { isIP } from "node:net";
import { didYouMean } from "../model/suggest.ts";

/** The commands that set a host up, or undo that. */
export type SetupCommand = "init" | "join" | "leave" | "install" | "recover";

/** What `virtxd init` and `virtxd join` have in common. */
export interface SetupOptions {
  /** The address of this host in the cluster, if it was given. */
  readonly address: string | undefined;
  /** Whether lines may be added to an existing configuration file. */
  readonly force: boolean;
  /** Whether to undo what let everybody in: --insecure, and libvirt's port without passwords. */
  readonly replaceInsecure: boolean;
  /**
   * Whether sanlock was asked for, and whether with a watchdog. Otherwise the host does as its cluster does.
   */
  readonly leases?: "watchdog" | "no-watchdog";
}

export interface InstallOptions extends Pick<SetupOptions, "address"> {
  /** Whether HTTPS, and with it the web UI, was asked for. */
  readonly web: boolean;
}

/** What the command line asks for. */
export type SetupRequest =
  | { readonly kind: "help" }
  /** It cannot be understood, for this reason. */
  | { readonly kind: "mistake"; readonly message: string }
  | { readonly kind: "leave" }
  | ({ readonly kind: "install" } & InstallOptions)
  /** `restore` is the path of a backup, if one is given. */
  | ({ readonly kind: "init"; readonly restore: string | undefined } & SetupOptions)
  | ({ readonly kind: "recover"; readonly restore: string | undefined; readonly yes: boolean } & SetupOptions)
  /** `virtxd recover --start`. */
  | { readonly kind: "start" }
  /** `token` is "-" if it is on standard input. */
  | ({ readonly kind: "join" } & JoinOptions);

export interface JoinOptions extends SetupOptions {
  /** As printed by `virtx host invite`. */
  readonly token: string;
  /** The address of the host that printed it. */
  readonly at: string;
  /**
   * For `virtx cluster secure` alone: the number of hosts that become the cluster together, or none of them.
   * Undefined if this one joins by itself.
   */
  readonly hosts: number | undefined;
}

const FLAGS = [
  "--address",
  "--force",
  "--leases",
  "--no-watchdog",
  "--replace-insecure",
  "--restore",
  "--help",
];

/** Reads the arguments behind one of the commands. */
export function parseSetupArguments(command: SetupCommand, args: readonly string[]): SetupRequest {
  const mistake = (message: string): SetupRequest => ({ kind: "mistake", message });
  if (command === "leave") {
    if (args.includes("--help") || args.includes("-h")) return { kind: "help" };
    return args.length === 0 ? { kind: command } : mistake(`${command} takes no argument ${args[0]}`);
  }
  if (command === "recover" && args.includes("--start")) {
    if (args.includes("--help") || args.includes("-h")) return { kind: "help" };
    return args.length === 1 ? { kind: "start" } : mistake("--start cannot be combined with other options");
  }
  const words: string[] = [];
  let yes = false;
  let web = false;
  let address: string | undefined;
  let force = false;
  let replaceInsecure = false;
  let leases: SetupOptions["leases"];
  let hosts: number | undefined;
  let restore: string | undefined;
  const rest = [...args];
  for (let arg = rest.shift(); arg !== undefined; arg = rest.shift()) {
    if (arg === "--help" || arg === "-h") return { kind: "help" };
    else if (command === "install" && arg === "--web") web = true;
    else if (command === "install" && !/^--address(=|$)/.test(arg)) {
      return mistake(`install takes no argument ${arg}${didYouMean(arg, ["--web", "--address"])}`);
    } else if (arg === "--force") force = true;
    else if (command === "recover" && (arg === "--yes" || arg === "-y")) yes = true;
    else if (arg === "--leases") leases ??= "watchdog";
    else if (arg === "--no-watchdog") leases = "no-watchdog";
    else if (arg === "--replace-insecure") replaceInsecure = true;
    else if (arg === "--address" || arg.startsWith("--address=")) {
      address = arg === "--address" ? rest.shift() ?? "" : arg.slice("--address=".length);
      if (isIP(address) === 0) return mistake(`--address needs an IP address of this host`);
    } else if (command !== "join" && (arg === "--restore" || arg.startsWith("--restore="))) {
      restore = arg === "--restore" ? rest.shift() : arg.slice("--restore=".length);
      if (!restore) return mistake("--restore needs a file from virtx cluster backup");
    } else if (command === "join" && (arg === "--hosts" || arg.startsWith("--hosts="))) {
      hosts = Number(arg === "--hosts" ? rest.shift() : arg.slice("--hosts=".length));
      if (!Number.isInteger(hosts) || hosts < 2) return mistake("--hosts must be at least 2");
    } else if (arg.startsWith("-") && arg !== "-") {
      return mistake(`there is no flag ${arg}${didYouMean(arg, FLAGS)}`);
    } else words.push(arg);
  }
  if (command === "install") {
    return address && !web ? mistake("--address needs --web") : { kind: command, web, address };
  }
  const [token, at, ...more] = words;
  const options = { address, force, replaceInsecure, ...(leases && { leases }) };
  if (command !== "join") {
    if (token !== undefined) return mistake(`${command} takes no argument ${token}`);
    return command === "init"
      ? { kind: command, ...options, restore }
      : { kind: command, ...options, restore, yes };
  }
  if (token === undefined || at === undefined || more.length > 0) {
    return mistake(
      "join needs a token and the address of a host of the cluster; there, virtx host invite prints both",
    );
  }
  return { kind: "join", token, at, ...options, hosts };
}
