// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Flag, Runner } from "../core/command.ts";

/** Flags that every command has. */
export const COMMON_FLAGS: readonly Flag[] = [
  {
    name: "server",
    value: "<address,…>",
    summary: "The server to ask: host, host:port, URL or unix:/path; of several, the first that answers",
  },
  { name: "profile", value: "<name>", summary: "Use this profile of the configuration file" },
  {
    name: "output",
    short: "o",
    value: "<format>",
    summary: "Output format: table, wide, json, yaml, csv, name, or template={field} {field}",
  },
  { name: "no-headers", summary: "Omit table headers" },
  { name: "no-color", summary: "Print without colours (as with NO_COLOR=1, or to a pipe)" },
  { name: "quiet", short: "q", summary: "Print only the result, and errors" },
  { name: "timeout", value: "<time>", summary: "Give up after this long: 30s, 5m, 1h" },
  { name: "help", short: "h", summary: "Print help" },
];

/** Flags of commands that change something. */
export const WAIT_FLAGS: readonly Flag[] = [
  { name: "wait", summary: "Return when it is done (the default)" },
  { name: "no-wait", summary: "Return once it has started, and print the operation id" },
];

export const SELECTOR_FLAG: Flag = {
  name: "selector",
  short: "l",
  value: "<filters>",
  repeat: true,
  summary: "Every VM that matches all of: <tag>=<value>,state=running,host=virt1,name=<part of the name>",
};

/** For commands that print one list. */
export const ALL_PROFILES_FLAG: Flag = {
  name: "all-profiles",
  summary: "List the clusters of all profiles; fails if one of them does not answer",
};

/** Makes a list command obey {@link ALL_PROFILES_FLAG}. */
export function withAllProfiles(list: Runner): Runner {
  return {
    async run(context, input) {
      if (!input.flag(ALL_PROFILES_FLAG.name)) return await list.run(context, input);
      const { listAllProfiles } = await import("../run/all_profiles.ts");
      return await listAllProfiles(list, context, input);
    },
  };
}

export const EXCLUDE_FLAG: Flag = {
  name: "exclude",
  value: "<disk>",
  repeat: true,
  summary: "Exclude this disk (name, path, file name or ID)",
};

export const FORCE_FLAG: Flag = {
  name: "force",
  short: "f",
  repeat: true,
  summary: "Stop QEMU with SIGTERM; given twice, with SIGKILL",
};

export const FORCE_AFTER_FLAG: Flag = {
  name: "force-after",
  value: "<time>",
  summary: "Stop each guest by force that is not off after this long",
};

export const YES_FLAG: Flag = { name: "yes", short: "y", summary: "Do not ask for confirmation" };
export const ACCEPT_UNPROTECTED_FLAG: Flag = {
  ...YES_FLAG,
  summary: "Accept that a VM is left without a firewall group or a job",
};

/** The VM that a command is about. */
export const VM: Argument = {
  name: "vm",
  summary: "Name or UUID, or a prefix of either; or host/name",
  kind: "vm",
};

/** The VMs that a command is about, unless --selector selects them. */
export const VMS: Argument = {
  name: "vm",
  summary: "Names or UUIDs, or prefixes of either; or host/name; or use --selector",
  kind: "vm",
  many: true,
  optional: true,
};

export const HOST: Argument = {
  name: "host",
  summary: "Name or UUID, or a prefix of either",
  kind: "host",
};

export const OPERATION: Argument = {
  name: "operation",
  summary: "Its id, or a unique prefix of it",
  kind: "operation",
};
