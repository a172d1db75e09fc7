// SPDX-License-Identifier: GPL-2.0-or-later
import { OFF } from "../../model/cluster/desired_state.ts";
import { Runstate } from "../../model/enums.ts";
import { messageOf } from "../live/api.ts";
import { go } from "../live/location.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { vmWords } from "../parts/command_line.tsx";
import type { IconName } from "../parts/icon.tsx";
import type { Offer } from "../parts/list.tsx";
import { showDialog, tell } from "../parts/overlays.tsx";
import { stateWord } from "../parts/states.tsx";
import { DeleteDialog } from "./delete_dialog.tsx";
import { Confirmation, MigrateDialog, moveToPairedServer } from "./dialogs.tsx";
import { changeEach, modernizeEach, SHUTDOWN_S } from "./requests.ts";
import { hasProblem, isIsolated } from "../live/vm_problems.ts";
import { pairedServers } from "../parts/paired_servers.ts";
import { lacksLeases, NEEDS_LEASES } from "../live/leases.ts";
import type { Selection } from "./bulk_forms.tsx";
import { amount } from "../../cli/output/human.ts";

/** Something that a user can do with VMs. Buttons, menus, keys and the palette all come from these. */
export interface Action {
  readonly label: string;
  readonly icon: IconName;
  readonly key?: string;
  /** The command after `virtx vm`, and its flags. */
  readonly command: readonly [string, ...string[]];
  /** Takes the place of `vm` in the command. */
  readonly noun?: string;
  readonly needsAdmin?: boolean;
  /** The states in which it is possible. */
  readonly states: readonly Runstate[];
  /** What a user should do if the VM is in another state. */
  readonly advice?: string;
  /** The tab of the VM that it shows, if that is all that it does. It is for one VM at a time. */
  readonly tab?: string;
  /** Loads what opens its form. It is for one VM at a time. */
  readonly form?: () => Promise<(vm: VmRow) => void | Promise<void>>;
  /** The form for several VMs. */
  readonly bulkForm?: () => Promise<(selection: Selection) => void>;
  readonly isDangerous?: boolean;
  /** Limits it further than its states do. */
  readonly suits?: (vm: VmRow) => boolean;
  readonly run?: (vms: readonly VmRow[], words: readonly string[]) => void;
}

const { running, paused, migrating, startup, terminating, pmsuspended } = Runstate;
const WITH_GUEST = [running, paused, migrating, startup, terminating, pmsuspended];

/** Runs after the user has confirmed it. */
function confirmed(
  label: string,
  consequence: string,
  run: (vms: readonly VmRow[]) => void,
  isDangerous = false,
) {
  return (vms: readonly VmRow[], words: readonly string[]) =>
    showDialog(() => (
      <Confirmation
        label={label}
        vms={vms}
        words={words}
        isDangerous={isDangerous}
        confirm={() => run(vms)}
      >
        {consequence}
      </Confirmation>
    ));
}

export const ACTIONS = {
  start: {
    label: "Start",
    icon: "start",
    key: "s",
    command: ["start"],
    states: OFF,
    run: (vms) => changeEach(vms, "POST /vms/{uuid}/runstate/boot", { done: "started" }),
  },
  resume: {
    label: "Resume",
    icon: "start",
    command: ["resume"],
    states: [paused],
    run: (vms) => changeEach(vms, "DELETE /vms/{uuid}/runstate/pause", { done: "resumed" }),
  },
  screen: {
    label: "VNC console",
    icon: "screen",
    key: "c",
    command: ["screen"],
    states: [...WITH_GUEST, ...OFF],
    tab: "screen",
  },
  stop: {
    label: "Shut down",
    icon: "stop",
    key: "x",
    command: ["stop"],
    states: [running],
    run: confirmed(
      "Shut down",
      "The guest is asked to shut down, and decides when it does. If it does not, use Force off.",
      (vms) =>
        changeEach(vms, "DELETE /vms/{uuid}/runstate/boot", {
          body: () => ({ force: 0 as const }),
          done: "asked to shut down",
        }),
    ),
  },
  startAnyway: {
    label: "Ignore memory limits and start",
    icon: "start",
    command: ["start", "--ignore-memory"],
    states: OFF,
    needsAdmin: true,
    run: confirmed(
      "Start",
      "A host that runs out of memory may kill guests.",
      (vms) =>
        changeEach(vms, "POST /vms/{uuid}/runstate/boot", {
          body: () => ({ ignore_memory: true }),
          done: "started",
        }),
      true,
    ),
  },
  migrate: {
    label: "Move",
    icon: "migrate",
    key: "m",
    command: ["migrate"],
    states: [running, paused, ...OFF],
    run: (vms) => cluster.isAlone ? moveToPairedServer(vms) : showDialog(() => <MigrateDialog vms={vms} />),
  },
  serial: {
    label: "Serial console",
    icon: "serial",
    key: "t",
    command: ["console"],
    states: [...WITH_GUEST, ...OFF],
    tab: "serial",
  },
  edit: {
    label: "Edit",
    icon: "edit",
    key: "e",
    command: ["edit"],
    states: [running, paused, ...OFF],
    tab: "edit",
    bulkForm: async () => (await import("./bulk_edit.tsx")).edit,
  },
  restart: {
    label: "Restart",
    icon: "restart",
    key: "r",
    command: ["restart"],
    states: [running],
    run: confirmed(
      "Restart",
      "The guest is asked to shut down. When it is off, its host starts it again, with its pending changes.",
      (vms) =>
        changeEach(vms, "POST /vms/{uuid}/runstate/restart", {
          body: () => ({ deadline: SHUTDOWN_S }),
          done: "restarted",
        }),
    ),
  },
  pause: {
    label: "Pause",
    icon: "pause",
    command: ["pause"],
    states: [running],
    run: (vms) => changeEach(vms, "POST /vms/{uuid}/runstate/pause", { done: "paused" }),
  },
  snapshot: {
    label: "Take snapshot",
    icon: "snapshot",
    command: ["create", "NAME"],
    states: [running, ...OFF],
    noun: "snapshot",
    form: async () => (await import("./copy_forms.tsx")).snapshot,
    bulkForm: async () => (await import("./bulk_forms.tsx")).snapshot,
  },
  backup: {
    label: "Back up",
    icon: "archive",
    command: ["backup"],
    states: [running, ...OFF],
    form: async () => (await import("./copy_forms.tsx")).backup,
    bulkForm: async () => (await import("./bulk_forms.tsx")).backup,
  },
  clone: {
    label: "Clone",
    icon: "copy",
    command: ["clone", "NAME"],
    states: [running, ...OFF],
    form: async () => (await import("./copy_forms.tsx")).clone,
  },
  template: {
    label: "Make template",
    icon: "vm",
    command: ["template", "NAME"],
    states: [running, ...OFF],
    needsAdmin: true,
    form: async () => (await import("./copy_forms.tsx")).template,
  },
  exportOva: {
    label: "Export OVA",
    icon: "leave",
    command: ["export-ova", "FILE"],
    states: [running, ...OFF],
    needsAdmin: true,
    form: async () => (await import("./copy_forms.tsx")).exportOva,
  },
  modernize: {
    label: "Modernize",
    icon: "vm",
    command: ["modernize"],
    states: [running, ...OFF],
    run: confirmed(
      "Modernize",
      "From its next start, the VM has what a new one has: KVM, the standard devices and a current machine type.",
      modernizeEach,
    ),
  },
  tags: {
    label: "Tags",
    icon: "tag",
    command: ["update", "--custom", "NAME=VALUE"],
    states: [running, paused, ...OFF],
    form: async () => (await import("./setting_forms.ts")).tags,
    bulkForm: async () => (await import("./bulk_forms.tsx")).tags,
  },
  ha: {
    label: "High availability",
    icon: "shield",
    command: ["enable"],
    states: [running, paused, ...OFF],
    noun: "ha",
    form: async () => (await import("./setting_forms.ts")).ha,
  },
  passthrough: {
    label: "Passthrough",
    icon: "host",
    command: ["update", "--map", "NAME"],
    states: [running, paused, ...OFF],
    needsAdmin: true,
    form: async () => (await import("./passthrough.tsx")).passthrough,
  },
  agent: {
    label: "Guest agent",
    icon: "keys",
    command: ["password"],
    states: [running],
    noun: "vm guest",
    form: async () => (await import("./setting_forms.ts")).agent,
  },
  isolate: {
    label: "Isolate",
    icon: "network",
    command: ["isolate"],
    states: [running, paused, ...OFF],
    isDangerous: true,
    form: async () => (await import("./isolation_forms.ts")).isolate,
    bulkForm: async () => (await import("./bulk_forms.tsx")).isolate,
  },
  reconnect: {
    label: "Reconnect",
    icon: "network",
    command: ["reconnect"],
    states: [running, paused, ...OFF],
    suits: ({ uuid }) => isIsolated(uuid),
    form: async () => (await import("./isolation_forms.ts")).reconnect,
    bulkForm: async () => (await import("./bulk_forms.tsx")).reconnect,
  },
  reset: {
    label: "Reset",
    icon: "restart",
    command: ["reset"],
    states: [running],
    isDangerous: true,
    run: confirmed(
      "Reset",
      "This is like pressing the reset button. What the guest has not written to its disks is lost.",
      (vms) => changeEach(vms, "POST /vms/{uuid}/runstate/reset", { done: "reset" }),
      true,
    ),
  },
  kill: {
    label: "Force off",
    icon: "kill",
    key: "X",
    command: ["stop", "--force"],
    states: [running, paused, startup, terminating, pmsuspended],
    isDangerous: true,
    run: confirmed(
      "Force off",
      "This is like pulling the plug. What the guest has not written to its disks is lost.",
      (vms) =>
        changeEach(vms, "DELETE /vms/{uuid}/runstate/boot", {
          body: () => ({ force: 1 as const }),
          done: "forced off",
        }),
      true,
    ),
  },
  delete: {
    label: "Delete",
    icon: "trash",
    key: "Delete",
    command: ["delete"],
    states: OFF,
    advice: "shut it down first",
    isDangerous: true,
    run: (vms) => showDialog(() => <DeleteDialog vms={vms} />),
  },
} as const satisfies Readonly<Record<string, Action>>;

export const ALL_ACTIONS: readonly Action[] = Object.values(ACTIONS);

/** Whether the user could do it with so many VMs, if they were in the right state. */
export function isAvailable({ tab, form, bulkForm, needsAdmin }: Action, count: number): boolean {
  return !((tab || form) && !bulkForm && count > 1) && (!needsAdmin || cluster.may("admin"));
}

/** Those of the VMs with which an action is possible now. */
export function targetsOf(action: Action, vms: readonly VmRow[]): readonly VmRow[] {
  if (!cluster.isLive || !isAvailable(action, vms.length)) return [];
  if (action === ACTIONS.migrate && !hasDestination()) return [];
  if (action === ACTIONS.ha && lacksLeases()) return [];
  return vms.filter((vm) =>
    cluster.mayOperate(vm) && action.states.includes(vm.runstate) && !startObstacle(action, vm) &&
    action.suits?.(vm) !== false
  );
}

function hasDestination(): boolean {
  return !cluster.isAlone || pairedServers().length > 0;
}

/** Why a VM that is off can certainly not start, as the end of a sentence. */
export function whyNoStart({ uuid, host, memory = 0, runstate }: VmRow): string | undefined {
  if (!OFF.includes(runstate)) return undefined;
  if (hasProblem(uuid, "replica_promoted")) return "its replica was promoted";
  const total = cluster.hosts.get(host)?.memorytotal;
  return total && memory > total ? `it has more memory than its host, which has ${amount(total)}` : undefined;
}

function startObstacle({ command }: Action, vm: VmRow): string | undefined {
  return command[0] === "start" ? whyNoStart(vm) : undefined;
}

/** Why an action is possible with none of the VMs, as the end of a sentence. */
export function whyNot(action: Action, vms: readonly VmRow[]): string {
  const [vm] = vms;
  if (!cluster.isLive) return "the web UI is disconnected";
  if (!cluster.may("operator")) return "it needs the operator role";
  if (action.needsAdmin && !cluster.may("admin")) return "it needs the admin role";
  if (action === ACTIONS.migrate && !hasDestination()) return "there is no other server";
  if (action === ACTIONS.ha && lacksLeases()) return NEEDS_LEASES;
  if (vm === undefined) return "select a VM first";
  if (!vms.some((one) => cluster.mayOperate(one))) return "your token is for other VMs";
  if (vms.length > 1) {
    return !isAvailable(action, vms.length)
      ? "it is for one VM at a time"
      : "no selected VM is in a suitable state";
  }
  if (vm.runstate === Runstate.none) return "its state is unknown";
  return startObstacle(action, vm) ?? action.advice ?? `it is ${stateWord(vm.runstate)}`;
}

/** The words of the command that does the same. */
export function commandOf(
  { noun = "vm", command: [verb, ...flags] }: Action,
  vms: readonly VmRow[],
): readonly string[] {
  return [...noun.split(" "), verb, ...vmWords(vms), ...flags];
}

/** Begins an action for those of the VMs with which it is possible, or tells why there are none. */
export function perform(action: Action, vms: readonly VmRow[]): void {
  const targets = targetsOf(action, vms);
  const [first] = targets;
  if (first === undefined) tell("info", `${action.label} is not possible: ${whyNot(action, vms)}.`);
  else if (action.bulkForm && vms.length > 1) {
    const omitted = [...new Set(vms).difference(new Set(targets))];
    action.bulkForm().then((open) => open({ vms: targets, omitted })).catch((error) =>
      tell("bad", messageOf(error))
    );
  } else if (action.tab) go(`/ui/vms/${first.uuid}/${action.tab}`);
  else if (action.form) {
    action.form().then((open) => open(first)).catch((error) => tell("bad", messageOf(error)));
  } else action.run?.(targets, commandOf(action, targets));
}

/** An action as the button of a list. */
export function offerOf(action: Action, vm: VmRow): Offer {
  const may = targetsOf(action, [vm]).length > 0;
  const isExplained = !may && cluster.isLive && cluster.mayOperate(vm) && isAvailable(action, 1);
  return {
    label: action.label,
    may,
    whyNot: isExplained && whyNot(action, [vm]),
    run: () => perform(action, [vm]),
  };
}

/** The shortcuts of all actions, for `useKeys`. */
export function keysFor(vms: () => readonly VmRow[]): Readonly<Record<string, () => void>> {
  return Object.fromEntries(
    ALL_ACTIONS.flatMap((one) => one.key ? [[one.key, () => perform(one, vms())]] : []),
  );
}
