// SPDX-License-Identifier: GPL-2.0-or-later
import { age } from "../../../cli/output/human.ts";
import { parseDuration } from "../../../cli/output/units.ts";
import { poolPath } from "../../../client/pool_path.ts";
import type { BodyOf } from "../../../client/routes.ts";
import type { Replica } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { call, readObject } from "../../../page/live/calls.ts";
import { dateText } from "../../../page/objects/common.tsx";
import { coverageChange } from "../../../page/objects/jobs.tsx";
import { countIn, orNone, parsed, sizeFlag, sizeIn, uuidOf } from "../../../page/objects/values.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { capitalised } from "../../../page/parts/states.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { DurationField, RateField } from "../../../page/widgets/units.tsx";
import { SelectorField, VmField, VmsField } from "../../../page/widgets/vms.tsx";
import { intervalText, mapPairs, parseMap, parseVerify, verifyText } from "../client/replicas.ts";
import { DEFAULT_SETTINGS, START_ALONE_RISK } from "../model/settings.ts";
import { isOff } from "../../../page/actions/definitions.ts";

const NETWORKS = {
  key: "networks",
  label: "Networks",
  rows: 2,
  placeholder: "The same names",
  hint: "One on each line, such as lan=dr, br0=br1 or br0=network:default",
  isAdvanced: true,
} as const;

export const STOP = {
  key: "stop",
  label: "Running guests",
  options: [["", "Shut down"], ["force", "Stop by force"], ["suspend", "Move with their memory"]],
} as const;
export const FINAL = { key: "final", label: "Keep no replica here" } as const;
export const FINAL_EFFECT = "The replication ends, and the disks here go to the trash.";
export const WEAKER = { key: "weaker", label: "Allow a weaker firewall at the remote" } as const;
export const PROOF = {
  key: "proof",
  label: "If the source does not answer",
  options: [
    ["", "Do not promote"],
    ["fence", "Power its hosts off"],
    ["confirm", "I know that it is down"],
  ],
} as const;

export const REPLICATE: Offer = { label: "Replicate a VM", may: "admin", run: () => editReplication() };

export const REPLICATE_MATCHING: Offer = {
  label: "Replicate by selector",
  may: "admin",
  run: () => editReplication(undefined, true),
};

export async function editReplication(old?: Replica, isBySelector: boolean = false): Promise<void> {
  const remotes = old ? [] : (await ask("GET /remotes")).items.filter(({ state }) => state !== "invited");
  if (!old && remotes.length === 0) {
    throw new Error("There is no remote yet. Add one under Replication, Remotes.");
  }
  const read = old &&
    await readObject<{ settings: typeof DEFAULT_SETTINGS }>("GET /objects/replications/{name}", old.uuid);
  const { every, keep, verify, bandwidth, pools, networks, startalone = false } = read?.spec.settings ??
    DEFAULT_SETTINGS;
  showForm({
    title: old
      ? `Edit the replication of ${old.name}`
      : (isBySelector ? REPLICATE_MATCHING : REPLICATE).label,
    action: old ? "Save" : "Replicate",
    initial: {
      vm: old?.name ?? "",
      selector: "",
      exclude: "",
      remote: old?.remote ?? remotes[0]?.name ?? "",
      every: intervalText(every),
      keep: `${keep}`,
      verify: verify === 0 ? "" : verifyText(verify),
      bandwidth: sizeFlag(bandwidth || undefined),
      pools: mapPairs(pools).join("\n"),
      networks: mapPairs(networks).join("\n"),
      startalone,
    },
    fields: ({ exclude }) => [
      isBySelector && {
        key: "selector",
        label: "VMs",
        isRequired: true,
        widget: (props) => <SelectorField {...props} except={linesOf(exclude)} />,
      },
      isBySelector &&
      { key: "exclude", label: "Excluded VMs", placeholder: "None", isHalf: true, widget: VmsField },
      !old && !isBySelector && { key: "vm", label: "VM", isRequired: true, isHalf: true, widget: VmField },
      !old &&
      {
        key: "remote",
        label: "Remote",
        isHalf: true,
        options: remotes.map(({ name }) => [name, name] as const),
      },
      { key: "every", label: "Interval", isRequired: true, isHalf: true, widget: DurationField },
      { key: "keep", label: "Earlier points to keep", isHalf: true },
      { key: "startalone", label: "Start also while the remote does not answer" },
      { key: "verify", label: "Verify every", placeholder: "Never", isAdvanced: true, widget: DurationField },
      {
        key: "bandwidth",
        label: "Bandwidth limit",
        placeholder: "None",
        isAdvanced: true,
        widget: RateField,
      },
      {
        key: "pools",
        label: "Pools",
        rows: 2,
        placeholder: "The remote's default",
        hint: "One on each line, such as fast=slow",
        isAdvanced: true,
      },
      NETWORKS,
    ],
    plan(values) {
      const { vm, remote } = values;
      const interval = parsed(values, "verify", (text) => parseVerify(text || "none", ""));
      const settings = {
        startalone: values.startalone === startalone ? undefined : values.startalone,
        verify: verifyText(interval) === verifyText(verify) ? undefined : interval,
        every: parsed(values, "every", (text) => Math.ceil(parseDuration(text, "") / 1_000)),
        keep: countIn(values, "keep", 0),
        bandwidth: sizeIn(values, "bandwidth", 0),
        pools: parsed(values, "pools", (text) => parseMap(linesOf(text), "Each line", poolPath)),
        networks: parsed(values, "networks", (text) => parseMap(linesOf(text), "Each line")),
      };
      const pairs = (text: string): readonly string[] | string | undefined =>
        old ? orNone(linesOf(text)) : linesOf(text);
      const own = flags({
        to: old ? undefined : remote,
        every: values.every,
        keep: settings.keep,
        verify: settings.verify === undefined ? undefined : verifyText(interval),
        bandwidth: values.bandwidth || old && "0",
        pool: pairs(values.pools),
        net: pairs(values.networks),
        "start-alone": settings.startalone === true,
        "no-start-alone": settings.startalone === false,
      });
      const risk = values.startalone &&
        `If a replica is promoted while ${remote} is out of reach, a start here makes its VM run twice.`;
      if (isBySelector) {
        const excluded = linesOf(values.exclude);
        const { selector = {}, exclude } =
          coverageChange({ selector: values.selector, exclude: values.exclude }).body;
        const select = { ...settings, selector, exclude: excluded.length > 0 ? exclude : undefined };
        return {
          call: call("PUT /remotes/{name}", { name: remote, body: { select } }),
          words: ["vm", "replicate", ...flags({ selector: values.selector, exclude: excluded }), ...own],
          effects: [
            `VMs that match, now or later, are sent to ${remote} every ${values.every}.`,
            risk || `They then only start if ${remote} answers, or if you confirm that it is down.`,
            "Those that are replicated already keep their settings.",
          ],
          done: `Matching VMs are replicated to ${remote}.`,
        };
      }
      const uuid = old?.uuid ?? parsed(values, "vm", (ref) => uuidOf(ref, "VM")) ?? "";
      const body = { ...settings, remote: old ? undefined : remote };
      return {
        call: call("PUT /vms/{uuid}/replication", { uuid, body }, read?.etag),
        words: ["vm", "replicate", vm, ...own],
        effects: [
          `The changes of ${vm} are sent to ${remote} every ${values.every}. A promotion loses later writes.`,
          risk || !old && `${vm} then only starts if ${remote} answers, or if you confirm that it is down.`,
        ],
        done: `${vm} is replicated to ${remote}.`,
      };
    },
  });
}

interface SwitchoverValues {
  readonly stop: string;
  readonly weaker: boolean;
  readonly final: boolean;
}

export function switchoverBody(
  { stop, weaker, final }: SwitchoverValues,
): BodyOf<"POST /vms/{uuid}/switchover"> {
  return {
    force: Number(stop === "force"),
    allow_weaker_firewall: weaker || undefined,
    suspend: stop === "suspend" || undefined,
    no_replica: final || undefined,
  };
}

export function switchoverFlags({ stop, weaker, final }: SwitchoverValues): ReturnType<typeof flags> {
  return flags({
    force: stop === "force",
    suspend: stop === "suspend",
    "no-replica": final,
    "allow-weaker-firewall": weaker,
    yes: true,
  });
}

export function stopText(stop: string): string {
  return stop === "suspend" ? "is suspended" : stop === "force" ? "is powered off" : "shuts down";
}

export function switchOver({ uuid, name, remote }: Replica): void {
  showForm({
    title: `Switch ${name} over to ${remote}?`,
    action: "Switch over",
    warnsOfLosses: true,
    initial: { stop: "", weaker: false, final: false },
    fields: () => [!isOff(uuid) && STOP, WEAKER, FINAL],
    plan: (values) => ({
      call: call("POST /vms/{uuid}/switchover", { uuid, body: switchoverBody(values) }),
      words: ["vm", "switchover", name, ...switchoverFlags(values)],
      effects: [
        isOff(uuid)
          ? `${name} moves to ${remote} with all that is on its disks, and stays off.`
          : values.stop === "suspend"
          ? `${name} is paused while its memory is sent, and goes on at ${remote}.`
          : `${name} ${stopText(values.stop)} here, and starts at ${remote} with all that is on its disks.`,
        values.final ? FINAL_EFFECT : "This cluster keeps its replica from then on.",
      ],
      done: `${name} is now at ${remote}.`,
    }),
  });
}

export function test(replica: Replica): void {
  const { uuid, name } = replica;
  showForm({
    title: `Test the replica of ${name}`,
    action: "Test",
    initial: { point: "" },
    fields: () => [{ key: "point", label: "Point in time", options: pointOptions(replica) }],
    plan: ({ point }) => ({
      call: call("POST /replicas/{uuid}/test", { uuid, body: { point: point || undefined } }),
      words: ["replica", "test", name, ...flags({ point })],
      effects: ["It boots without a network until its guest agent answers. The replica stays unchanged."],
      done: `The replica of ${name} boots.`,
    }),
  });
}

export function promote(replica: Replica): void {
  const { uuid, name, points, synced } = replica;
  showForm({
    title: `Promote the replica of ${name}`,
    action: "Promote",
    confirmWith: name,
    initial: { point: "", proof: "", start: true, weaker: false, name: "", networks: "" },
    fields: () => [
      { key: "point", label: "Point in time", options: pointOptions(replica) },
      PROOF,
      { key: "start", label: "Start the VM" },
      { key: "weaker", label: "Leave NICs connected whose firewall is weaker here", isAdvanced: true },
      { key: "name", label: "Name", placeholder: name, isAdvanced: true },
      NETWORKS,
    ],
    plan(values) {
      const { point, proof, start } = values;
      const taken = points.find(({ id }) => id === point)?.taken ?? synced;
      const body = {
        point: point || undefined,
        name: values.name || undefined,
        networks: parsed(values, "networks", (text) => parseMap(linesOf(text), "Each line")),
        start,
        fence: proof === "fence",
        confirm: proof === "confirm",
        allow_weaker_firewall: values.weaker || undefined,
      };
      const own = flags({
        point,
        name: body.name,
        net: linesOf(values.networks),
        "no-start": !start,
        fence: body.fence,
        "confirm-down": body.confirm,
        "allow-weaker-firewall": values.weaker,
        yes: true,
      });
      return {
        call: call("POST /replicas/{uuid}/promote", { uuid, body }),
        words: ["replica", "promote", name, ...own],
        effects: [
          `The data is ${age(taken, Date.now())} old. Later writes and the other points are lost.`,
          !point && "A source that answers sends those writes first.",
          // The dry run is more exact, but takes long if the source is lost.
          !!replica.losses?.length && `As of its last cycle, ${replica.losses.join("; ")}.`,
          body.confirm && "If the VM still runs at its source, it will run twice.",
          proof !== "" && replica.startalone && `${capitalised(START_ALONE_RISK)}.`,
        ],
        done: `${body.name ?? name} is now a VM of this cluster.`,
      };
    },
  });
}

export function remove({ uuid, name, role }: Replica): void {
  const isHere = role === "replica";
  showForm({
    title: isHere ? `Delete the replica of ${name}?` : `End the replication of ${name}?`,
    action: isHere ? "Delete" : "End replication",
    confirmWith: name,
    initial: { force: false },
    fields: () => [
      !isHere && { key: "force", label: "Also if the remote does not answer, or has promoted it" },
    ],
    plan: ({ force }) => ({
      call: call("DELETE /replicas/{uuid}", { uuid, query: { force } }),
      words: ["replica", "delete", name, ...flags({ force, yes: true })],
      effects: [
        "The replica is deleted permanently.",
        !isHere && `${name} stays, and is no longer replicated.`,
        force && "If its replica was promoted, the VM can then run twice.",
      ],
      done: `The replica of ${name} was deleted.`,
    }),
  });
}

function pointOptions({ points }: Replica): readonly (readonly [string, string])[] {
  const earlier = points.slice(0, -1).reverse().map(({ id, taken, suspect, held }) =>
    [id, dateText(taken, "medium") + (suspect ? " (suspect)" : "") + (held ? " (held)" : "")] as const
  );
  return [["", "The latest"], ...earlier];
}
