// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What users of virsh, docker, kubectl, incus, qm and xl type by habit, and the command here. Unless that
 * only reads, it is suggested and not run, because a word can mean different things elsewhere: `destroy`
 * ends a guest in virsh, and deletes one in qm.
 */

/** Commands about VMs, by the words that other tools have for them. */
const VM_WORDS: readonly (readonly [words: string, ours: string])[] = [
  ["ls ps ll dir", "vm list"],
  ["show info inspect describe dominfo domstate config status pending", "vm get"],
  ["new add init run define", "vm create"],
  ["launch", "launch"],
  ["copy duplicate", "vm clone"],
  ["blockcopy move_disk", "vm move-disk"],
  ["sendkey", "vm send-key"],
  ["inject-nmi nmi", "vm reset --nmi"],
  ["adopt", "vm import"],
  [
    "set modify change rename domrename setmem setvcpus setmaxmem resize hotplug attach-disk attach-interface",
    "vm update",
  ],
  ["label annotate", "vm tag <vm> --set <name>=<value>"],
  ["dumpxml", "vm export"],
  ["vzdump", "vm backup"],
  ["restore qmrestore", "backup restore, or trash restore"],
  ["undelete unremove undestroy recover", "trash restore"],
  ["ips address addresses domifaddr", "vm ip"],
  ["why slow", "vm diagnose"],
  ["quarantine disconnect unplug", "vm isolate"],
  ["rollback revert", "snapshot revert"],
  ["snapshots listsnapshot", "snapshot list"],
  ["backups", "backup list"],
  ["rm remove del undefine purge", "vm delete"],
  ["destroy", "vm kill, which ends its guest, or vm delete"],
  ["boot up on poweron power-on", "vm start"],
  ["shutdown poweroff power-off halt off down", "vm stop"],
  ["reboot", "vm restart"],
  ["suspend freeze hold", "vm pause"],
  ["unpause continue thaw unfreeze", "vm resume"],
  ["move mv evacuate", "vm migrate"],
  ["attach terminal tty serial ttyconsole", "vm console"],
  ["shell sh enter", "vm ssh"],
  ["logs history journal", "vm log"],
  ["follow", "vm watch"],
  ["stats domstats", "vm top"],
  ["vnc vncdisplay domdisplay viewer", "vm screen"],
];

const HOST_WORDS: readonly (readonly [words: string, ours: string])[] = [
  ["ls ps", "host list"],
  ["show info inspect describe status nodeinfo", "host get"],
  ["stats", "host top"],
  ["add join", "host invite"],
  ["evacuate maintenance", "host drain <host>"],
  ["undrain activate", "host resume <host>"],
];

const OPERATION_WORDS: readonly (readonly [words: string, ours: string])[] = [
  ["ls ps", "operation list"],
  ["show info inspect describe status", "operation get"],
  ["abort stop kill rm delete", "operation cancel"],
];

/** First words of other tools' commands that are not about VMs. */
const FIRST_WORDS: readonly (readonly [words: string, ours: string])[] = [
  ["domain domains guest guests instance instances machine machines server servers container", "vm"],
  ["node nodes hypervisor hypervisors", "host"],
  ["task tasks job jobs", "operation"],
  ["vms", "vm list"],
  ["hosts", "host list"],
  ["nodeinfo", "host get"],
  ["health doctor check", "cluster verify"],
  ["status", "cluster status"],
  ["pool pools datastore volume volumes", "storage"],
  ["users accounts", "user list"],
  ["sso", "oidc"],
  ["auth", "whoami, or login"],
  ["explain man", "help"],
  ["failover", "ha"],
  ["monitor", "event tail"],
  ["profile profiles context contexts remote remotes", "config"],
];

/** What to do instead of `update`, for the kinds of objects that never change. */
export const IMMUTABLE: ReadonlyMap<string, string> = new Map([
  ["image", "images cannot be changed; add a new one with virtx image create"],
]);

/** Habits for which there is no one command or flag. Each has the command's words, and what follows them. */
const ADVICE: readonly (readonly [commands: readonly string[], words: string, advice: string])[] = [
  [
    ["", "vm"],
    "unlock",
    "VMs have no lock to clear; virtx operation list --state running shows what they wait for",
  ],
  [
    [""],
    "api query",
    "use curl --unix-socket /run/virtxd/virtxd.sock http://localhost/vms; /docs has the routes",
  ],
  [["vm list"], "-w --watch", "did you mean virtx vm watch?"],
  [
    ["vm list", "host list"],
    "-A -a --all-namespaces --all-projects",
    "it lists those of the whole cluster anyway",
  ],
  [["vm log"], "-f --follow", "virtx vm watch follows its state, and virtx vm console the guest's output"],
];

/** @param command its words, or those of the group that lacks the word */
export function adviceFor(command: string, word: string): string | undefined {
  return ADVICE.find(([commands, words]) => commands.includes(command) && words.split(" ").includes(word))
    ?.[2];
}

/** The command here for a word of other tools, or undefined if none is known to have it. */
export function commandElsewhere(word: string, noun: string): string | undefined {
  const tables: Readonly<Record<string, typeof VM_WORDS>> = {
    "": [...FIRST_WORDS, ...VM_WORDS],
    vm: VM_WORDS,
    host: HOST_WORDS,
    operation: OPERATION_WORDS,
    storage: [[
      "remove rm",
      "storage delete",
    ]],
    secret: [["add", "secret create"]],
    preset: [["add", "preset create"]],
    config: [["get-contexts current-context view list ls get", "config show"]],
    cluster: [["get show info health", "cluster status"]],
    ha: [
      ["get show list ls", "ha status"],
      ["unfreeze resume unpause continue", "ha thaw"],
      ["pause suspend", "ha freeze"],
    ],
  };
  return tables[noun]?.find(([words]) => words.split(" ").includes(word))?.[1];
}

/** Flags by their names in other tools. The first one that the command has is suggested. */
const FLAGS: readonly (readonly [names: string, ours: readonly string[]])[] = [
  ["ram mem maxmem memory-mb", ["--memory"]],
  ["vcpus vcpu cpu cores smp", ["--cpus"]],
  ["cpu-type cpumodel", ["--cpu-model"]],
  ["iso location", ["--cdrom <path>"]],
  ["image import boot-disk", ["--disk path=/vms/ds/<image>.qcow2"]],
  ["pxe", ["--network-boot first"]],
  ["onboot", ["--autostart yes"]],
  ["sshkeys sshkey", ["--ssh-key <file>"]],
  ["size disk-size storage-size", ["--disk size=<size>"]],
  ["network bridge nic net0 interface", ["--net bridge=<bridge>"]],
  ["mac", ["--net bridge=<bridge>,mac=<mac>"]],
  ["uefi efi bios boot", ["--firmware"]],
  ["label labels tag tags metadata annotation", ["--tag <name>=<value>", "--selector <name>=<value>"]],
  ["cloud-init cloudinit userdata user", ["--user-data"]],
  ["to target dest destination node on desturi", ["--host"]],
  ["online", ["--live"]],
  ["offline", ["--cold"]],
  ["now hard immediate", ["--force"]],
  ["purge volumes remove-all-storage with-storage destroy-disks destroy-unreferenced-disks", ["--storage"]],
  ["all filter where running", ["--selector <filters>", "--state <state>"]],
  ["status runstate", ["--state"]],
  ["json", ["--output json"]],
  ["yaml", ["--output yaml"]],
  ["format", ["--output <format>"]],
  ["no-trunc wide long all-columns", ["--output wide"]],
  ["detach background async", ["--no-wait"]],
  ["connect url endpoint api address remote", ["--server"]],
  ["context cluster", ["--profile"]],
  ["assume-yes assumeyes", ["--yes"]],
  ["silent", ["--quiet"]],
  ["dryrun check simulate", ["--dry-run"]],
  ["live-migrate", ["--live"]],
  ["max-bandwidth bwlimit speed", ["--bandwidth"]],
];

/** The flag of a command for one of other tools, or undefined if there is none. */
export function flagElsewhere(spelling: string, known: readonly string[]): string | undefined {
  const name = spelling.replace(/^--/, "").toLowerCase();
  const ours = FLAGS.find(([names]) => names.split(" ").includes(name))?.[1] ?? [];
  return ours.find((flag) => known.includes(flag.split(" ")[0] ?? ""));
}
