// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Fits a problem's remedy to the cluster that has it. What depends on the fault itself, such as the VM to
 * shrink, is written by the code that reports it.
 */
import { Message, msg } from "../message.ts";
import type { ProblemCode } from "../problem_codes.ts";
import { type RemedySubject, suggestionsIn } from "./suggestions.ts";

type Remedies = { readonly [Code in ProblemCode]?: Message };

const DOCTOR = msg`Run virtxd doctor on the server`;
const SAVE_KEYS = msg`Run virtx cluster backup FILE as root on the server`;

/** These replace the remedies that presume other hosts. */
const ON_SINGLE_HOST: Remedies = {
  ca_key_stale: msg`Make sure that the server can reach /vms`,
  ca_unavailable: msg`Run virtxd init --restore FILE with the cluster's backup`,
  certificate_expiring: DOCTOR,
  cluster_backup_missing: SAVE_KEYS,
  cluster_backup_outdated: SAVE_KEYS,
  drain_stalled: msg`Give up with [virtx host resume], or stop the remaining VMs`,
  gossip_key_stale: msg`Run [virtx cluster rekey]`,
  reboot_failed: msg`Dismiss it with [virtx cluster reboot --cancel], and reboot the server yourself`,
  secrets_unavailable: DOCTOR,
  tpm_not_mirrored: msg`Make sure that the server can write to /vms/.virtxd/tpm`,
};

const MIGRATE = msg`migrate VMs to other hosts`;

/** These are added where other hosts could help. */
const WITH_OTHER_HOSTS: Remedies = {
  disk_missing: msg`compare with other hosts what is mounted below /vms/ds`,
  host_cpu_busy: MIGRATE,
  host_memory_low: MIGRATE,
  host_overcommitted: MIGRATE,
  vm_slow: MIGRATE,
  vm_too_large: msg`move the VM to a larger host`,
};

export function hasOtherHosts(inventory: { hosts(): Iterable<unknown> }): boolean {
  const [, second] = inventory.hosts();
  return second !== undefined;
}

/** A remedy without advice about hosts that do not exist, or with the advice that they allow. */
export function remedyInCluster(code: ProblemCode, remedy: Message, hasOthers: boolean): Message {
  if (!hasOthers) return ON_SINGLE_HOST[code] ?? remedy;
  const more = WITH_OTHER_HOSTS[code];
  // If no guest takes the CPUs or the memory, moving one frees nothing.
  const needsGuest = code === "host_cpu_busy" || code === "host_memory_low";
  if (needsGuest && !remedy.subjects.some(({ kind }) => kind === "vm")) return remedy;
  return more ? msg`${remedy}. You can also ${more}` : remedy;
}

/** What is known of a host that does not answer. */
interface UnreachableHost {
  /** Undefined if gossip has no sign of that. */
  readonly down?: unknown;
  readonly isMachineUp?: boolean;
  readonly isInMaintenance?: boolean;
}

/** Undefined if the host may be gone for good. Only then can its removal help. */
export function remedyForUnreachable(host: UnreachableHost): Message | undefined {
  if (!host.down) return msg`Its machine is up. Check its firewall, and run virtxd doctor there`;
  if (host.isMachineUp) {
    return msg`Its machine is up. Start virtxd there, or run virtxd doctor to see why it fails`;
  }
  return host.isInMaintenance ? msg`It is in maintenance. Start it when the work is done` : undefined;
}

/** A remedy whose commands name the problem's subject, so that they can be copied from a mail. */
export function naming(subject: RemedySubject, remedy: Message): Message {
  const suggestions = suggestionsIn(remedy, subject).filter(({ text, command }) => command !== text);
  return suggestions.reduceRight((whole, { index, text, command, args, uuid }) => {
    const shifted = <Span extends { readonly index: number }>(span: Span): Span =>
      span.index > index ? { ...span, index: span.index + command.length - text.length } : span;
    return new Message(whole.text.slice(0, index) + command + whole.text.slice(index + text.length), {
      ...whole,
      subjects: [...whole.subjects, ...subjectsOf(subject, whole)],
      commands: whole.commands.map((one) =>
        one.index === index ? { ...one, text: command, args, ...uuid && { uuid } } : shifted(one)
      ),
      undeclared: whole.undeclared.map(shifted),
    });
  }, remedy);
}

/** A private team must not read the name of another team's VM in a remedy. */
function subjectsOf({ kind, name, uuid }: RemedySubject, { subjects }: Message): Message["subjects"] {
  const isNew = kind !== "object" && !subjects.some((one) => one.kind === kind && one.name === name);
  return isNew ? [{ kind, name, ...uuid && { uuid } }] : [];
}
