// SPDX-License-Identifier: GPL-2.0-or-later
import { FORCE_AFTER_FLAG, SELECTOR_FLAG, VMS, WAIT_FLAGS, YES_FLAG } from "../../../cli/commands/common.ts";
import type { Argument, Command, Flag } from "../../../cli/core/command.ts";

const REMOTE: Argument = { name: "name", summary: "What this cluster calls the other one", kind: "word" };
const REPLICA: Argument = { name: "replica", summary: "The full name or UUID of its VM", kind: "word" };
const REPLICAS: Argument = { ...REPLICA, summary: "The full names or UUIDs of their VMs", many: true };

const REMOTE_SETTINGS: readonly Flag[] = [
  { name: "quota", value: "<size>", summary: "The space that its replicas may take here; 0: unlimited" },
  {
    name: "bandwidth",
    value: "<rate>",
    summary: "What all VMs together may send to it per second, such as 20Mbit or 5MiB; 0: unlimited",
  },
  {
    name: "trash",
    value: "<days>",
    summary: "Keep what it deletes or overwrites of its replicas for so long: 14d; 0: not at all",
  },
  {
    name: "accept-memory",
    value: "<yes|no>",
    choices: ["yes", "no"],
    summary: "Let it move guests here with their memory, by vm switchover --suspend",
  },
  {
    name: "pool",
    value: "<pool>",
    kind: "storage",
    summary: "The file pool for its replicas (default: /vms)",
  },
  { name: "host", value: "<host>", kind: "host", summary: "The host that serves it and keeps its replicas" },
];
const OWN_ADDRESS = "Where the other cluster reaches that host (default: its cluster address)";
const POINT: Flag = { name: "point", value: "<id>", summary: "An earlier point in time; see replica get" };
const NET: Flag = {
  name: "net",
  value: "<from=to>",
  repeat: true,
  summary: "Connect NICs elsewhere: lan=dr, br0=network:default or MAC=bridge:br1",
};
const POOL: Flag = {
  name: "pool",
  value: "<from=to>",
  repeat: true,
  summary: "The remote's pool for a pool here; or none",
};

type Runners<Module> = keyof Module & string;
const remote = (name: Runners<typeof import("./remote.ts")>): Command["load"] => async () => ({
  run: (await import("./remote.ts"))[name],
});
const change = (name: Runners<typeof import("./replica_changes.ts")>): Command["load"] => async () => ({
  run: (await import("./replica_changes.ts"))[name],
});
const view = (name: "list" | "get"): Command["load"] => async () => ({
  run: (await import("./replica_list.ts"))[name],
});

export const REMOTE_COMMANDS: readonly Command[] = [
  {
    path: ["remote", "invite"],
    summary: "Print the command that pairs another cluster with this one",
    description: "The token works once, within an hour. For a remote that exists, it replaces the key.",
    arguments: [REMOTE],
    flags: [...REMOTE_SETTINGS, { name: "address", value: "<host:port>", summary: OWN_ADDRESS }],
    examples: [{ command: "virtx remote invite berlin --quota 2TiB", summary: "Let it keep replicas here" }],
    load: remote("invite"),
  },
  {
    path: ["remote", "add"],
    derives: { verbs: ["get"], what: "remote", missing: "not_found" },
    summary: "Pair this cluster with one that has invited it",
    description: "Both can then replicate VMs to each other, and start them there by a switchover.",
    arguments: [
      REMOTE,
      { name: "token", summary: "From virtx remote invite in the other cluster", kind: "word" },
      { name: "address", summary: "HOST:PORT of the other cluster", kind: "word" },
    ],
    flags: [...REMOTE_SETTINGS, { name: "own-address", value: "<host:port>", summary: OWN_ADDRESS }],
    examples: [{
      command: "virtx remote add munich vxr_TOKEN 192.0.2.7:8080",
      summary: "As the invitation says",
    }],
    load: remote("add"),
  },
  {
    path: ["remote", "list"],
    summary: "List the remotes",
    examples: [{ command: "virtx remote list", summary: "With whether they answer" }],
    load: remote("list"),
  },
  {
    path: ["remote", "update"],
    summary: "Change a remote",
    arguments: [REMOTE],
    flags: [
      ...REMOTE_SETTINGS,
      { name: "address", value: "<host:port>", summary: "Its new address" },
      {
        name: "share",
        value: "<role>",
        choices: ["viewer", "operator", "admin", "none"],
        summary: "Let its users see this cluster, and sign in with up to this role; or none",
      },
      {
        name: "remove-selector",
        value: "<filters>",
        summary: "Replicate no further VMs that match; see vm replicate",
      },
    ],
    examples: [{ command: "virtx remote update berlin --quota 4TiB", summary: "Give it more space" }],
    load: remote("update"),
  },
  {
    path: ["remote", "overview"],
    summary: "List the VMs or problems of this cluster and of the remotes that are shared with it",
    flags: [{ name: "problems", summary: "List the problems instead of the VMs" }],
    examples: [{ command: "virtx remote overview", summary: "After remote update --share at each remote" }],
    load: async () => ({ run: (await import("./sharing.ts")).overview }),
  },
  {
    path: ["remote", "login"],
    summary: "Print a link that signs you in to the web UI of a remote that is shared",
    arguments: [REMOTE],
    examples: [{ command: "virtx remote login munich", summary: "Under your own name" }],
    load: async () => ({ run: (await import("./sharing.ts")).login }),
  },
  {
    path: ["remote", "fence"],
    summary: "Set the fence device of a remote's host, for replica promote --fence",
    arguments: [REMOTE, { name: "address", summary: "redfish://HOST or ipmi://HOST; or none", kind: "word" }],
    flags: [
      { name: "host", value: "<name>", summary: "The remote's host (default: its only one)" },
      { name: "user", value: "<name>", summary: "The device's user; asks for the password" },
      { name: "file", value: "<file>", kind: "file", summary: "Read the password from this file" },
      { name: "system", value: "<uuid>", summary: "The UUID that the device reports (default: the host's)" },
      { name: "fingerprint", value: "<sha256>", summary: "For Redfish: that of the device's certificate" },
    ],
    examples: [{
      command: "virtx remote fence berlin ipmi://192.0.2.9 --user admin",
      summary: "Its only host's BMC",
    }],
    load: remote("fence"),
  },
  {
    path: ["remote", "confirm-down"],
    summary: "Let replicated VMs start for an hour although a remote does not answer",
    description: "Make sure that nobody has promoted their replicas there, or they run twice.",
    arguments: [REMOTE],
    flags: [YES_FLAG],
    examples: [{ command: "virtx remote confirm-down munich", summary: "While the link is down" }],
    load: remote("confirmDown"),
  },
  {
    path: ["remote", "vms"],
    summary: "List the VMs that have moved to a remote, and what they keep reserved here",
    examples: [{ command: "virtx remote vms", summary: "After a switchover" }],
    load: async () => ({ run: (await import("./remote_vms.ts")).list }),
  },
  {
    path: ["remote", "delete"],
    summary: "Delete a remote, and revoke its key",
    arguments: [REMOTE],
    flags: [{ name: "force", summary: "Also if VMs are replicated; their replicas here stay" }],
    examples: [{ command: "virtx remote delete berlin", summary: "End the pairing" }],
    load: remote("remove"),
  },
];

export const REPLICA_COMMANDS: readonly Command[] = [
  {
    path: ["replica", "list"],
    summary: "List the replicated VMs, and the replicas in this cluster",
    examples: [{ command: "virtx replica list", summary: "With the age of their data" }],
    load: view("list"),
  },
  {
    path: ["replica", "get"],
    summary: "Show a replica's settings, state and points in time",
    arguments: [REPLICA],
    examples: [{ command: "virtx replica get web1", summary: "With the last cycle's size" }],
    load: view("get"),
  },
  {
    path: ["replica", "sync"],
    summary: "Update replicas now, from their source",
    arguments: [REPLICAS],
    flags: WAIT_FLAGS,
    examples: [{ command: "virtx replica sync web1", summary: "Do not wait for the interval" }],
    load: change("sync"),
  },
  {
    path: ["replica", "verify"],
    summary: "Compare replicas with their VMs by hashes, and repair them",
    description: "Run it at the source. Both sides read all data while the guest runs. A difference is " +
      "repaired, and stays a problem until a verification finds none.",
    arguments: [REPLICAS],
    flags: WAIT_FLAGS,
    examples: [{ command: "virtx replica verify web1", summary: "Do not wait for the schedule" }],
    load: change("verify"),
  },
  {
    path: ["replica", "test"],
    summary: "Boot replicas without a network, and wait for their guest agents",
    description: "The replica stays unchanged, and goes on being updated.",
    arguments: [REPLICAS],
    flags: [
      POINT,
      { name: "deadline", value: "<time>", summary: "For the agent (default: 5m)" },
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx replica test web1", summary: "In the cluster that keeps it" }],
    load: change("test"),
  },
  {
    path: ["replica", "promote"],
    summary: "Turn replicas into VMs, when their source is lost",
    description: "Writes since the last cycle are lost, unless the source can still send them. It must say " +
      "that the VM is off; if it does not answer, use --fence or --confirm-down. VMs start in their start order.",
    arguments: [{ ...REPLICAS, summary: `${REPLICAS.summary}; or use --from`, optional: true }],
    flags: [
      {
        name: "from",
        value: "<remote>",
        summary: "All VMs that this remote still had; those that ran are started",
      },
      { name: "fence", summary: "Power the source's hosts off if it does not answer; see remote fence" },
      { name: "confirm-down", summary: "Vouch that the VMs do not run at the source, or they run twice" },
      POINT,
      { name: "name", value: "<name>", summary: "Another name for the VM" },
      NET,
      { name: "start", summary: "With --from: also start the VMs that were stopped" },
      { name: "no-start", summary: "Leave the VMs off" },
      { name: "allow-weaker-firewall", summary: "Leave NICs connected that would allow more traffic here" },
      YES_FLAG,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx replica promote --from berlin --fence", summary: "Take over a lost site" }],
    load: change("promote"),
  },
  {
    path: ["replica", "failback"],
    summary: "Replace outdated VMs by replicas of the promoted ones",
    description:
      "Run it at the former source. The outdated VMs go to the trash, with all that has diverged. " +
      "Once the replicas are complete, vm switchover in the other cluster brings the VMs back.",
    arguments: [REPLICAS],
    flags: [YES_FLAG, ...WAIT_FLAGS],
    examples: [{ command: "virtx replica failback web1", summary: "Once the lost site is back" }],
    load: change("failback"),
  },
  {
    path: ["replica", "delete"],
    destroys: "the replicas",
    summary: "Delete replicas; at the source, this also ends the replication",
    arguments: [REPLICAS],
    flags: [
      { name: "force", summary: "Also if the remote does not answer, or has promoted the replica" },
      YES_FLAG,
    ],
    examples: [{ command: "virtx replica delete web1", summary: "Stop replicating it" }],
    load: change("remove"),
  },
];

export const VM_COMMANDS: readonly Command[] = [
  {
    path: ["vm", "replicate"],
    destinationFlag: "to",
    summary: "Keep copies of VMs in another cluster",
    description:
      "This is not HA: a person promotes a replica, and the writes since its last cycle are lost. " +
      "A selector also covers the VMs that match it later. Omitted flags keep their values. " +
      "virtx replica delete ends it.",
    arguments: [VMS],
    flags: [
      SELECTOR_FLAG,
      {
        name: "exclude",
        value: "<vm>",
        kind: "vm",
        repeat: true,
        summary: "Leave these VMs out of the selector; or none",
      },
      { name: "to", value: "<remote>", summary: "The other cluster; see remote list" },
      { name: "every", value: "<time>", summary: "The interval, at least 10s (default: 5m)" },
      { name: "verify", value: "<time>", summary: "The interval of replica verify (default: 30d); or none" },
      { name: "keep", value: "<n>", summary: "Earlier points in time (default: 2)" },
      { name: "bandwidth", value: "<size>", summary: "Limit per second and VM; 0: unlimited" },
      POOL,
      { ...NET, summary: `${NET.summary}; or none` },
      { name: "start-alone", summary: "Start also while the remote is silent, at the risk of running twice" },
      { name: "no-start-alone", summary: "Start only with the remote's answer (the default)" },
    ],
    examples: [{ command: "virtx vm replicate web1 --to munich --every 1m", summary: "Every minute" }],
    load: change("replicate"),
  },
  {
    path: ["vm", "switchover"],
    destinationFlag: "to",
    summary: "Move VMs to a remote, and replicate them back",
    description:
      "Each guest is shut down or suspended, and starts there with all of its data. VMs go in their start order. " +
      "A VM without a replica needs --to, and is first copied while it runs. " +
      "The question and the result name what stays behind, such as snapshots, jobs and port forwards.",
    arguments: [VMS],
    flags: [
      SELECTOR_FLAG,
      { name: "to", value: "<remote>", summary: "The other cluster (default: the one with the replica)" },
      POOL,
      { ...NET, summary: `${NET.summary}; or none` },
      { name: "force", short: "f", summary: "Stop the guests by force" },
      FORCE_AFTER_FLAG,
      { name: "suspend", summary: "Move the guests with their memory; see remote update --accept-memory" },
      { name: "no-replica", summary: "End the replication with the move; the disks here go to the trash" },
      { name: "allow-weaker-firewall", summary: "Also if the remote allows traffic that is blocked here" },
      YES_FLAG,
      ...WAIT_FLAGS,
      { name: "dry-run", summary: "Only list the selected VMs, and what they would lose" },
      { name: "check", summary: "Like --dry-run, but exit with 1 if a VM would be refused" },
    ],
    examples: [
      { command: "virtx vm switchover web1", summary: "Before maintenance of this site" },
      { command: "virtx vm switchover web1 --to munich --no-replica", summary: "Move it there permanently" },
    ],
    load: change("switchover"),
  },
  {
    path: ["vm", "release"],
    summary: "Free the UUID, name and addresses of VMs that have moved to a remote",
    description: "This cluster treats them as deleted from then on. Nothing changes at the remote.",
    arguments: [{
      name: "name",
      summary: "Their full names or UUIDs; see remote vms",
      kind: "word",
      many: true,
    }],
    flags: [{ name: "force", summary: "Also if the remote has them, or does not answer" }, YES_FLAG],
    examples: [{ command: "virtx vm release web1", summary: "After it was deleted at the remote" }],
    load: async () => ({ run: (await import("./remote_vms.ts")).release }),
  },
];
