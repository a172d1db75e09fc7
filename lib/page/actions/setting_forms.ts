// SPDX-License-Identifier: GPL-2.0-or-later
/** The forms for a VM's tags, high availability and guest agent. */
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { isTag } from "../../model/vm.ts";
import { call, unlessChanged } from "../live/calls.ts";
import { shownFirst } from "../live/effects.ts";
import type { VmRow } from "../live/messages.ts";
import { vmWords } from "../parts/command_line.tsx";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { linesOf, tagText } from "../parts/tags.tsx";
import { readHa, readVm, updating } from "./definitions.ts";
import { TagsField } from "../widgets/vms.tsx";

export async function tags(vm: VmRow): Promise<void> {
  const read = await readVm(vm.uuid), { def } = read;
  // A tag that does not fit on one line is left as it is.
  const shown = def.custom.filter((tag) => isTag(tag) && !/[\r\n]/.test(tag.value));
  const before = shown.map((tag) => tagText(tag).trim());
  showForm({
    title: `Tags of ${vm.name}`,
    action: "Save tags",
    initial: { custom: before.join("\n") },
    fields: () => [{ key: "custom", label: "Tags", placeholder: "tier=web", widget: TagsField }],
    plan: (values) => {
      const lines = linesOf(values.custom), custom = lines.filter((line) => !before.includes(line));
      const removeCustom = shown.map(({ name }) => name)
        .filter((name) => !lines.some((line) => line.startsWith(`${name.trimStart()}=`)));
      return {
        call: shownFirst(updating(read, definitionFromFlags({ custom, removeCustom }, def, def))),
        words: ["vm", "update", ...vmWords([vm]), ...flags({ custom, "remove-custom": removeCustom })],
        effects: [
          custom.length > 0 && `Set: ${custom.join(", ")}.`,
          removeCustom.length > 0 && `Removed: ${removeCustom.join(", ")}.`,
        ],
        done: `The tags of ${vm.name} were saved.`,
      };
    },
  });
}

export async function ha(vm: VmRow): Promise<void> {
  const { uuid, name } = vm;
  const read = async () => (await readHa(uuid))?.policy;
  const { policy, etag } = await readHa(uuid) ?? {};
  const number = { isAdvanced: true, isHalf: true, placeholder: policy ? "Unchanged" : "Default" };
  showForm({
    title: `High availability of ${name}`,
    action: "Save",
    initial: {
      class: `${policy?.class ?? "anywhere"}` as string,
      priority: `${policy?.priority ?? ""}`,
      order: `${policy?.order ?? ""}`,
      maxrestarts: `${policy?.maxrestarts ?? ""}`,
      maxhostlosses: `${policy?.maxhostlosses ?? ""}`,
      nowatchdog: policy?.nowatchdog ?? false,
    },
    fields: () => [
      {
        key: "class",
        label: "After a failure",
        options: [
          ["anywhere", "Restart it on any host"],
          ["home", "Restart it only on its own host"],
          ["", "Do not restart it"],
        ],
      },
      { ...number, key: "priority", label: "Priority", hint: "Higher wins if capacity is short." },
      {
        ...number,
        key: "order",
        label: "Failover order",
        hint: "Lower starts first. If equal, the start order decides.",
      },
      { ...number, key: "maxrestarts", label: "Maximum restarts in a row" },
      { ...number, key: "maxhostlosses", label: "Maximum host losses in a row" },
      {
        key: "nowatchdog",
        label: "Accept hosts without a watchdog",
        hint: "If sanlock is killed on such a host, the VM can run twice.",
        isAdvanced: true,
      },
    ],
    plan: ({ class: where, nowatchdog, ...texts }) => {
      if (where === "") {
        return {
          call: call("DELETE /vms/{uuid}/ha", { uuid }, etag),
          words: ["ha", "disable", ...vmWords([vm])],
          effects: [
            `${name} stays off after a crash or the loss of its host. A running guest keeps running.`,
          ],
          done: `High availability of ${name} is off.`,
        };
      }
      // The host refuses what is no number, and names the field.
      const numbers = Object.entries(texts).filter(([, text]) => text !== "")
        .map(([key, text]) => [key, /^\d+$/.test(text) ? Number(text) : text]);
      const settings = flags({
        class: where,
        priority: texts.priority,
        order: texts.order,
        "max-restarts": texts.maxrestarts,
        "max-host-losses": texts.maxhostlosses,
        "accept-no-watchdog": nowatchdog,
        "require-watchdog": !nowatchdog && policy?.nowatchdog,
      });
      const body = { class: where, nowatchdog, ...Object.fromEntries(numbers) };
      return {
        call: unlessChanged(call("PUT /vms/{uuid}/ha", { uuid, body }, etag), policy, read),
        words: ["ha", "enable", ...vmWords([vm]), ...settings],
        effects: [
          `${name} is restarted after a crash.`,
          where === "home"
            ? "If its host fails, it waits for that host."
            : "If its host fails, another takes over.",
          "If you shut it down, it stays off.",
        ],
        done: `High availability of ${name} is on.`,
      };
    },
  });
}

export async function agent(vm: VmRow): Promise<void> {
  const { uuid, def } = await readVm(vm.uuid);
  showForm({
    title: `Guest agent of ${vm.name}`,
    action: "Apply",
    skipsDryRun: true,
    initial: { task: "password", user: def.cloud_init?.user ?? "root", password: "", keys: "" },
    fields: ({ task }) => [
      {
        key: "task",
        label: "Task",
        options: [["password", "Set a password"], ["ssh-key", "Add SSH keys"], ["set-time", "Set the clock"]],
      },
      task !== "set-time" && { key: "user", label: "User", isRequired: true },
      task === "password" && { key: "password", label: "Password", type: "password", isRequired: true },
      task === "ssh-key" && { key: "keys", label: "Public keys", rows: 3, isRequired: true },
    ],
    plan: ({ task, user, password, keys }) => {
      const words = ["vm", "guest", task, ...vmWords([vm])];
      if (task === "set-time") {
        const effects = ["The guest's clock is set to that of its host."];
        return {
          call: call("POST /vms/{uuid}/guest/time", { uuid }),
          words,
          effects,
          done: "The clock was set.",
        };
      }
      return task === "password"
        ? {
          call: call("POST /vms/{uuid}/guest/password", { uuid, body: { user, password } }),
          words: [...words, ...flags({ user })],
          effects: [`The guest agent replaces the password of ${user}.`],
          done: `The password of ${user} was set.`,
        }
        : {
          call: call("POST /vms/{uuid}/guest/sshkeys", { uuid, body: { user, keys: linesOf(keys) } }),
          words: [...words, "KEY-FILE", ...flags({ user })],
          effects: [`The guest agent adds them to the authorized keys of ${user}.`],
          done: "The keys were added.",
        };
    },
  });
}
