// SPDX-License-Identifier: GPL-2.0-or-later
import type { Script } from "./session.ts";

type Recording = Script["name"] | "effects" | "api" | "commands" | "settings";

/**
 * What this version does differently from the previous release on purpose, by recording. The replays require
 * exactly these, and each needs an entry in the release notes. The next recording empties the lists.
 */
export const ACCEPTED_DIFFERENCES: Readonly<Record<Recording, readonly string[]>> = {
  api: [
    "ReplicaCommit body.verification is required", // only remotes call it, and 0.7.0 always sends this
    "schema DomainLook is gone",
  ],
  commands: [
    "vm list --runstate=running",
    "vm get x --runstate",
    "--compat=0.1",
    "--compat=0.2",
    "--compat=0.3",
  ],
  settings: ["compat is gone"],
  session: [
    "virtx vm get web1 --runstate -o wide: exits with 64 instead of 0",
    "virtx audit --vm db1 -o json: lacks $[].parameters.pool: string", // the request names no pool
    "virtx firewall get web -o json: lacks $.status.nics[].state = open", // its step is a managed network
    "virtx vm delete wiki --storage --yes -o json: lacks $[].trashuntil: string", // its step is --now
    // A copy that only lacks a disk with skip-backup is complete.
    ...[".kind: string", ".lacks: array", ".lacks[]: string", ".place: string", ".taken: string", ": object"]
      .map((fact) => `virtx report -o json: lacks $.vms[].newest.incomplete${fact}`),
    "virtx notify get pulse -o json: lacks $.except[]: string", // a heartbeat no longer has the filler "*"
    "virtxd uninstall --downgrade 0.6.0 --dry-run: exits with 64 instead of 1",
  ],
  sites: [],
  day: [],
  // No NIC is open by mistake any more, so none has that remedy.
  teams: [
    ...[".args: array", ".args[]: string", ".index: number", ".text: string", ".uuid: string", ": object"]
      .map((fact) => `problem_fields.commands[]${fact}`),
    "state = open",
  ].map((fact) =>
    `VIRTX_CONFIG=$PWD/green/config.toml virtx firewall get web -o json: lacks $.status.nics[].${fact}`
  ),
  effects: [
    "virtx vm start abig --host virt1 -o json: exits with 5 instead of 1", // it is refused before QEMU fails
    // The first limit of a running disk waits for the next start, so no problem is about a VM either.
    "virtx vm update vf12 --disk /vms/ds/vf12/disk0.qcow2,bandwidth=5MiB --apply now-or-refuse -o json: exits with 5 instead of 0",
    "virtx vm update vf2 --disk /vms/ds/vf2/disk0.qcow2,iops=50 --apply now-or-refuse -o json: exits with 5 instead of 0",
    "virtx vm export vf2 -o json: lacks $.disks[].iops",
    "virtx vm export vf2 -o json: lacks $.disks[].iops: number",
    ...[
      ...["causes[].reason_fields.subjects[].uuid", "reason_fields.subjects[].uuid"]
        .flatMap((key) => [key, `${key}: string`]),
      "remedies[].role = operator",
      ...["remedies[].uuid", "remedy_fields.commands[].uuid"].flatMap((key) => [key, `${key}: string`]),
      "remedy_fields.subjects[]",
      ...["kind", "name", "uuid"].map((key) => `remedy_fields.subjects[].${key}`)
        .flatMap((key) => [key, `${key}: string`]),
      "remedy_fields.subjects[]: object",
      "subject.uuid",
      "subject.uuid: string",
    ].map((fact) => `virtx problem list -o json: lacks $[].${fact}`),
  ],
};

/** The changelog's steps for scripts. With them, a recorded line must do what it did. */
const UPGRADE_STEPS: readonly (readonly [RegExp, string])[] = [
  [/backup job (set|create) \S+(?=.* --schedule )(?!.* --pool )/, "$& --pool /vms"],
  [/--backup-every \d\S*(?!.* --backup-pool )/, "$& --backup-pool /vms"],
  [
    /--role operator (?=.*--(tag|custom|vms|host) )(?!.*--(private|net|team) )/,
    "$&--no-private --net any --firewall any ",
  ],
  [/--role operator (?=.*--private )(?!.*--net )/, "$&--net any --firewall any "],
  [/team (set|create) \S+ (?!.*--(private|net) )/, "$&--no-private --net any --firewall any "],
  [/--net network=lan --custom team=blue/, "--net lan --custom team=blue"], // the managed network of that name
  [/vm update blue2 --net bridge=br0/, "$& --custom virtx.unfiltered=br0"],
  [/vm tag \S+ --remove role/, "$& --yes"],
  [/vm delete wiki --storage/, "$& --now"], // its kept disk has a snapshot
];

export function upgraded(line: string): string {
  return UPGRADE_STEPS.reduce((changed, [pattern, step]) => changed.replace(pattern, step), line);
}
