// SPDX-License-Identifier: GPL-2.0-or-later
/** The changes of a VM that messages suggest, and that its menu lacks or does not ask about. */
import { migrationBody } from "../actions/requests.ts";
import { ApiError, ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { hostChoices } from "../parts/host_choices.ts";
import { linesOf } from "../parts/tags.tsx";

export function start(vm: VmRow): void {
  showForm({
    title: `Start ${vm.name}?`,
    action: "Start",
    plan: () => ({
      call: call("POST /vms/{uuid}/runstate/boot", { uuid: vm.uuid }),
      words: ["vm", "start", ...vmWords([vm])],
      effects: [`It starts on ${cluster.hostName(vm.host)}.`],
      done: `${vm.name} was started.`,
    }),
  });
}

export function keepOff(vm: VmRow): void {
  showForm({
    title: `Keep ${vm.name} off?`,
    action: "Keep off",
    plan: () => ({
      call: call("DELETE /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body: { force: 0 } }),
      words: ["vm", "stop", ...vmWords([vm])],
      effects: ["It is not restarted automatically. If it runs again by now, it is asked to shut down."],
      done: `${vm.name} stays off.`,
    }),
  });
}

/** Unlike "Force off", it needs no answer from QEMU, so it also ends one that hangs. */
export function kill(vm: VmRow): void {
  showForm({
    title: `Kill ${vm.name}?`,
    action: "Kill",
    isDangerous: true,
    skipsDryRun: true,
    plan: () => ({
      call: call("DELETE /vms/{uuid}/runstate/boot", { uuid: vm.uuid, body: { force: 2 } }),
      words: ["vm", "kill", ...vmWords([vm])],
      effects: ["Its QEMU is ended at once. What the guest has not written to its disks is lost."],
      done: `${vm.name} was killed.`,
    }),
  });
}

export function forgetSnapshots(vm: VmRow): void {
  showForm({
    title: `Forget all snapshots of ${vm.name}?`,
    action: "Forget snapshots",
    confirmWith: vm.name,
    plan: () => ({
      call: call("POST /vms/{uuid}/snapshots/forget", { uuid: vm.uuid }),
      words: ["snapshot", "forget", ...vmWords([vm])],
      effects: ["You can no longer revert to them. No file is changed or deleted."],
      done: `${vm.name} has no snapshots any more.`,
    }),
  });
}

export function revokeKeys(vm: VmRow): void {
  showForm({
    title: `Revoke SSH keys in ${vm.name}`,
    action: "Revoke",
    skipsDryRun: true,
    initial: { user: "", keys: "" },
    fields: () => [
      { key: "user", label: "User", isRequired: true },
      { key: "keys", label: "Public keys", rows: 3, isRequired: true },
    ],
    plan: ({ user, keys }) => ({
      call: call("POST /vms/{uuid}/guest/sshkeys", {
        uuid: vm.uuid,
        body: { user, keys: linesOf(keys), remove: true },
      }),
      words: ["vm", "guest", "ssh-key", ...vmWords([vm]), "KEY-FILE", ...flags({ user, remove: true })],
      effects: [`The guest agent removes them from the authorized keys of ${user}.`],
      done: "The keys were revoked.",
    }),
  });
}

export function migrateWithDisks(vm: VmRow): void {
  const inputFor = (host: string) => ({
    uuid: vm.uuid,
    body: { ...migrationBody(vm, host), copy_disks: true },
  });
  showForm({
    title: `Migrate ${vm.name} with its disks`,
    action: "Migrate",
    initial: { host: "" },
    fields: () => [
      {
        key: "host",
        label: "Target",
        options: hostChoices("Automatic").filter(([uuid]) => uuid !== vm.host),
      },
    ],
    plan: ({ host }) => ({
      call: {
        async preview(signal) {
          const verdicts = await ask("POST /vms/{uuid}/runstate/migrate?dry_run=true", {
            ...inputFor(host),
            signal,
          });
          const target = verdicts.find(({ fits }) => fits);
          const warnings = (target ?? verdicts[0])?.obstacles.map(({ message }) => message) ?? [];
          if (!target) throw new ApiError(warnings.join("; ") || "There is no other host");
          const { send } = call("POST /vms/{uuid}/runstate/migrate", inputFor(target.host));
          return { steps: [`it moves to ${target.name}`], warnings, send };
        },
      },
      words: [
        "vm",
        "migrate",
        ...vmWords([vm]),
        "--copy-disks",
        ...flags({ host: host && cluster.hostName(host) }),
      ],
      effects: ["Its local disks are copied, and a guest keeps running. The old files go to the trash."],
      done: `${vm.name} was migrated.`,
    }),
  });
}
