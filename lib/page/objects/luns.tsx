// SPDX-License-Identifier: GPL-2.0-or-later
import { amount } from "../../cli/output/human.ts";
import { sizeText } from "../../cli/views/pool_words.ts";
import type { PoolItem } from "../../client/storage.ts";
import type { IscsiDiscovery } from "../../model/api.gen.ts";
import { HostState } from "../../model/enums.ts";
import { call, readTagged } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { flags } from "../parts/flags.ts";
import { type Plan, showForm, showReport } from "../parts/form_dialog.tsx";
import { hostChoices, hostField } from "../parts/host_choices.ts";
import type { Offer } from "../parts/list.tsx";
import { Badge } from "../parts/states.tsx";
import { confirmed, twoLines } from "./common.tsx";
import { onHosts } from "./on_hosts.ts";
import { sizeFlag, sizeIn } from "./values.ts";

const TASKS = {
  discover: ["Discover LUNs", "One host lists the LUNs of the portal. Nothing is changed."],
  login: ["Log in", "The target's LUNs become block devices, also after a boot. This needs open-iscsi."],
  rescan: ["Rescan", "The hosts look for new and resized LUNs in their sessions."],
  logout: ["Log out", "A host refuses while it or one of its VMs has a LUN of the target."],
} as const;

export const ISCSI: Offer = {
  label: "Manage iSCSI",
  may: "admin",
  run: () =>
    showForm({
      title: "iSCSI",
      action: "Run",
      skipsDryRun: true,
      initial: { task: "discover" as keyof typeof TASKS, portal: "", target: "", host: "" },
      fields: ({ task }) => [
        { key: "task", label: "Task", options: Object.entries(TASKS).map(([key, [text]]) => [key, text]) },
        task !== "rescan" && { key: "portal", label: "Portal", placeholder: "host[:port]", isRequired: true },
        task.startsWith("log") && { key: "target", label: "Target IQN", isRequired: true },
        hostField(hostChoices(task === "discover" ? "Any" : "All")),
      ],
      plan({ task, portal, target, host }): Plan {
        // Failed hosts are asked too, so that the user learns that they were left out.
        const all = cluster.hostsByName.flatMap(({ uuid, cstate }) => cstate === HostState.left ? [] : uuid);
        const words = [portal, target, ...flags({ host: host && cluster.hostName(host) })].filter(Boolean);
        return {
          call: task === "discover"
            ? call("POST /iscsi/discoveries", { body: { portal, host: host || undefined } })
            : onHosts(
              host ? [host] : all,
              3,
              (uuid) =>
                task === "rescan" ? call("POST /hosts/{uuid}/iscsi/rescan", { uuid }) : call(
                  task === "login" ? "POST /hosts/{uuid}/iscsi/login" : "POST /hosts/{uuid}/iscsi/logout",
                  { uuid, body: { portal, target } },
                ),
            ),
          words: ["storage", "iscsi", task, ...words],
          effects: [TASKS[task][1]],
          done: task === "discover" ? "" : `The iSCSI ${task} succeeded.`,
        };
      },
      after: ({ result }, { task, portal }) =>
        task === "discover" && showLuns(portal, result as IscsiDiscovery),
    }),
};

function showLuns(portal: string, { host, initiator, items, closed }: IscsiDiscovery): void {
  showReport(
    `LUNs of ${portal}`,
    <>
      <p class="muted">{cluster.hostName(host)} logged in as {initiator}, and found {items.length}.</p>
      <ul class="steps">
        {items.map(({ path, name, size, refusal, vms }) => (
          <li key={path}>
            <p>{twoLines(path, [amount(size), name, ...vms.map((vm) => cluster.vmName(vm))].join(" · "))}</p>
            <Badge tone={refusal ? "off" : "good"} text={refusal ? "Not allowed" : "Allowed"} />
          </li>
        ))}
      </ul>
      {closed.map(({ target, reason }) => <Note key={target} tone="warn">{target}: {reason}</Note>)}
    </>,
  );
}

export function lunOffers(lun: PoolItem): readonly Offer[] {
  const { uuid, source, fence, guard, assigned, vms } = lun;
  // Only block devices can be fenced or wiped.
  const host = lun.type === "block" && lun.hosts.find(({ health }) => health === "ok")?.host || "";
  return [
    { label: "Assign", may: guard !== "lease" && "admin", run: () => assign(lun) },
    confirmed(fence ? "Unfence" : "Fence", `LUN ${source}`, {
      may: !!host && "admin",
      call: call("PUT /storage/{uuid}/fence", { uuid, body: { fence: !fence, host } }),
      words: ["storage", "fence", source, fence ? "off" : "on"],
      effects: fence ? ["Its SCSI reservation is removed, and every host can write to it."] : [
        "From the next start of its VM, a SCSI reservation lets only that VM's host write to it.",
        "This is not for LUNs that guests share or reserve themselves.",
      ],
      done: `Fencing of ${source} is ${fence ? "off" : "on"}.`,
    }),
    {
      label: "Wipe",
      may: !!host && vms.length === 0 && "admin",
      isDangerous: true,
      run: () => wipe(lun, guard === "host" && assigned || host),
    },
  ];
}

async function assign({ uuid, source }: PoolItem): Promise<void> {
  const { value: { assigned = "" }, etag } = await readTagged("GET /storage/{uuid}", { uuid });
  showForm({
    title: `Assign LUN ${source}`,
    action: "Assign",
    initial: { host: assigned },
    fields: () => [{ key: "host", label: "Host", options: hostChoices("Same as its VM") }],
    plan: ({ host }) => ({
      call: host
        ? call("PUT /storage/{uuid}/host", { uuid, body: { host } }, etag)
        : call("DELETE /storage/{uuid}/host", { uuid }, etag),
      words: ["storage", "assign", source, host ? cluster.hostName(host) : "--none"],
      effects: ["Without leases, its VM can only start on this host, or migrate to it."],
      done: `The host of ${source} was saved.`,
    }),
  });
}

function wipe({ uuid, name, source, capacity }: PoolItem, host: string): void {
  showForm({
    title: `Wipe LUN ${source}?`,
    action: "Wipe",
    confirmWith: source.slice(-6),
    initial: { mode: "zero" as "zero" | "discard", rate: "", partitioned: false as boolean },
    fields: () => [
      { key: "mode", label: "Method", options: [["zero", "Write zeros"], ["discard", "Discard its blocks"]] },
      { key: "rate", label: "Bandwidth limit", hint: "Per second, such as 200MiB" },
      { key: "partitioned", label: "Even if it has partitions" },
    ],
    plan: (v) => ({
      call: call("POST /storage/{uuid}/wipe", { uuid, body: { ...v, rate: sizeIn(v, "rate"), host } }),
      words: ["storage", "wipe", source, ...flags({ ...v, rate: sizeFlag(sizeIn(v, "rate")) })],
      effects: [
        `All data on ${name} (${sizeText(capacity)}) is lost. This cannot be undone.`,
        v.mode === "discard" && "The storage system may keep it readable.",
      ],
      done: `${source} was wiped.`,
    }),
  });
}
