// SPDX-License-Identifier: GPL-2.0-or-later
import { VM } from "../../cli/commands/common.ts";
import type { Argument, Command, Flag } from "../../cli/core/command.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

const SSH_FLAGS: readonly Flag[] = [
  {
    name: "user",
    short: "u",
    value: "<name>",
    summary: "The account in the guest (default: the VM's cloud-init user, or ssh's default)",
  },
  { name: "identity", short: "i", value: "<file>", kind: "file", summary: "The private key" },
  {
    name: "jump",
    short: "J",
    value: "<host>",
    summary: "Use this jump host instead of a tunnel; none: connect directly",
  },
];

const COMMAND: Argument = {
  name: "command",
  summary: "The program and its arguments",
  kind: "word",
  many: true,
  unknownFlagHint: "put -- before the guest's command",
};

const COMMANDS: readonly Command[] = [
  {
    path: ["vm", "ssh"],
    everyday: true,
    summary: "Log in to a guest with ssh",
    description:
      "Runs ssh, through an API tunnel if this machine cannot reach the guest. The host key is remembered for " +
      "the VM, not for its address. Words after -- go to the guest's shell. The exit code is that of ssh.",
    arguments: [VM, { ...COMMAND, summary: "What to run instead of a shell", optional: true }],
    flags: SSH_FLAGS,
    examples: [{ command: "virtx vm ssh web1 --user root -- uptime", summary: "Run one command in web1" }],
    load: async () => ({ run: (await import("./cli/ssh.ts")).ssh }),
  },
  {
    path: ["vm", "exec"],
    summary: "Run a command in a guest",
    description:
      "Runs ssh through an API tunnel, and passes each argument unchanged. Input and output are streamed. The exit " +
      "code is that of the command, or 255 if ssh fails.",
    arguments: [VM, COMMAND],
    flags: [...SSH_FLAGS, { name: "tty", short: "t", summary: "Give the command a terminal" }],
    examples: [{ command: "virtx vm exec web1 -- df -h", summary: "Show the free disk space of web1" }],
    load: async () => ({ run: (await import("./cli/ssh.ts")).exec }),
  },
  {
    path: ["vm", "cp"],
    summary: "Copy files to or from a guest",
    description: "Runs scp through an API tunnel. Put ./ before a local name that has a colon.",
    arguments: [{
      name: "path",
      summary: "The sources, then the destination; VM:PATH is in a guest",
      kind: "file",
      many: true,
    }],
    flags: [...SSH_FLAGS, { name: "recursive", short: "r", summary: "Copy directories" }],
    examples: [{ command: "virtx vm cp web1:/etc/hosts .", summary: "Download a file" }],
    load: async () => ({ run: (await import("./cli/ssh.ts")).cp }),
  },
  {
    path: ["vm", "port-forward"],
    summary: "Forward local TCP ports to a guest",
    description: "Listens on 127.0.0.1 until Ctrl-C, and tunnels each of your own connections through " +
      "the API. The service must listen on the guest's network address. SSH is not needed.",
    arguments: [VM, {
      name: "ports",
      summary: "PORT, LOCAL:PORT, or :PORT for any free local port",
      kind: "word",
      many: true,
    }],
    flags: [
      { name: "all-users", summary: "Also let in the other users of this machine" },
      { name: "stdio", summary: "Connect standard input and output to one port, as ssh's ProxyCommand" },
      {
        name: "direct",
        value: "<address>",
        summary: "With --stdio: try this address first, without a tunnel",
      },
    ],
    examples: [{
      command: "virtx vm port-forward web1 8000:80",
      summary: "Reach its web server at localhost:8000",
    }],
    load: () => import("./cli/port_forward.ts"),
  },
];

export const TUNNELS_CLI: CliFeature = {
  commands: COMMANDS.map((command) => ({ ...command, before: "vm guest get" })),
};
