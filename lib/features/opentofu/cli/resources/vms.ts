// SPDX-License-Identifier: GPL-2.0-or-later
/** VMs, which the state knows by their UUIDs. */
import { carryOut } from "../../../../cli/changes/change.ts";
import { guestIfKnown } from "../../../../client/guest.ts";
import type { ApiRequest } from "../../../../client/routes.ts";
import { runstateWord } from "../../../../client/words.ts";
import { ignoring, isAway, VirtxError } from "../../../../model/error.ts";
import { reachableAddresses } from "../../../../model/guest.ts";
import { isUuid } from "../../../../model/uuid.ts";
import { delay } from "../../../../std/delay.ts";
import { output } from "../schema/block.ts";
import type { Session, View } from "./session.ts";
import type { Driver, Target } from "./driver.ts";
import { sendingBy } from "./steps.ts";
import { changingOutputs, fixedEdits, regenerates } from "./vm_edits.ts";
import { addressesOfVm, generatedValues } from "./vm_generated.ts";

const ADDRESS_POLL_MS = 1_000;

export const VM_DRIVER: Driver = {
  options: [
    {
      name: "wait_for_address",
      type: "string",
      description: 'How long a create or start waits until the guest has an address, such as "5m"',
    },
    {
      name: "force_after",
      type: "string",
      description: 'Stops the guest by force if it has not shut down after this time, such as "2m"',
    },
  ],
  outputs: [
    output("uuid", "string", "The VM's UUID"),
    output("current_host", "string", "The name of the host that has it"),
    output("addresses", ["list", "string"], "Its IP addresses, IPv4 first, even while it is off"),
    output("needs_restart", "bool", "Whether some changes wait for its next start"),
  ],
  sensitive: ["user_data"],
  createOnly: [],
  fixed: ["image", "template", "host", "pool", "path"],
  generated: ["osdisk.path", "osdisk.size", "disk.path", "disk.size", "net.mac", "net.ip"],
  generatedValues,
  regenerates,
  changingOutputs,
  fixedEdits,

  locate: ({ id }, view) => byUuid(String(id), view),

  async find(reference, view): Promise<Target | undefined> {
    const [vm, namesake] = view.vmsNamed(reference);
    if (namesake) throw new VirtxError("ambiguous_name", `Several VMs are named ${reference}; use a UUID`);
    if (vm) return { name: vm.name, uuid: vm.uuid };
    if (isUuid(reference)) return await byUuid(reference, view);
    view.requireNotAtRemote(reference);
    view.site.directory.requireComplete(reference);
  },

  fieldsFor({ host, state, ...written }, name, prior) {
    return {
      ...written,
      name,
      // ignore_changes passes on whatever the refresh has found, such as "paused".
      ...(state === "running" || state === "stopped") && { state },
      // It only places a new VM, so a migration is no drift.
      ...host !== undefined && host !== prior?.host && { host },
      // A file without it leaves HA as it is, but a block that is removed disables it.
      ...written.ha === undefined && prior?.ha !== undefined && { ha: false },
    };
  },

  reshape(exported, written, { uuid = "" }, view) {
    const listed = view.vm(uuid);
    const [osdisk, ...disks] = [exported.disks ?? []].flat();
    return {
      state: listed && runstateWord(listed.runstate),
      ...exported,
      ...written.osdisk !== undefined && exported.osdisk === undefined && { osdisk, disks },
    };
  },

  async readOutputs({ uuid = "" }, view, step, state) {
    const { cluster, directory } = view.site;
    const listed = view.vm(uuid);
    const vm = step?.vm?.now ?? await cluster.vm(uuid).catch(ignoring("unavailable", "timeout"));
    const addresses = listed && await addressesOfVm(listed, vm?.def, view, state?.addresses);
    return {
      uuid,
      current_host: directory.hostName(vm?.host ?? listed?.host ?? ""),
      ...addresses && { addresses },
      ...vm && vm.reason !== "host_away" && { needs_restart: Boolean(vm.pending?.length) },
    };
  },

  recording: ({ earlier, record }, send) => (request, options) => {
    if (!isCreation(request)) return send(request, options);
    const key = crypto.randomUUID();
    const { method, path, body } = request;
    record({ unanswered: [...earlier?.unanswered ?? [], { key, request: { method, path, body } }] });
    return send(request, { ...options, headers: { ...options?.headers, "idempotency-key": key } });
  },

  async wasCreatedEarlier({ earlier }, existing, session): Promise<boolean> {
    if (earlier?.uuid === existing.uuid) return true;
    for (const { key, request } of earlier?.unanswered ?? []) {
      if (await createdBy(key, request, session) === existing.uuid) return true;
    }
    return false;
  },
};

/** A VM that the list lacks is only gone if all hosts are in the list, and the server confirms it. */
async function byUuid(uuid: string, view: View): Promise<Target | undefined> {
  const listed = view.vm(uuid);
  if (listed) return { name: listed.name, uuid };
  view.requireNotAtRemote(uuid);
  view.site.directory.requireComplete(uuid);
  if (await view.site.cluster.whereabouts(uuid).catch(ignoring("not_found")) === undefined) return undefined;
  throw new VirtxError("unavailable", `VM ${uuid} exists, but is not in the list of VMs yet; try again`);
}

function isCreation({ method, path }: ApiRequest): boolean {
  return method === "POST" && /^\/vms(\?|$)/.test(path);
}

/** Repeats a request whose name is taken, so it either gets its first result or is refused. */
async function createdBy(
  key: string,
  request: ApiRequest,
  { options }: Session,
): Promise<string | undefined> {
  if (!isCreation(request)) return undefined;
  const cluster = sendingBy(
    options.cluster,
    (sent, given) =>
      options.cluster.change(sent, { ...given, headers: { ...given?.headers, "idempotency-key": key } }),
  );
  const change = { ...request, vm: { uuid: "", name: "" }, title: "", begun: "", done: String };
  try {
    return (await carryOut(change, { ...options, cluster })).said;
  } catch (error) {
    if (!(error instanceof VirtxError) || isAway(error)) throw error;
  }
}

/** @throws VirtxError timeout */
export async function waitForAddresses(
  uuid: string,
  limitMs: number,
  { cluster, signal }: Session,
): Promise<readonly string[]> {
  const deadline = performance.now() + limitMs;
  const macs = (await cluster.vm(uuid)).def.nets.map(({ mac }) => mac);
  do {
    const guest = await guestIfKnown(cluster, uuid);
    const addresses = reachableAddresses(guest?.interfaces ?? [], macs);
    if (addresses.length > 0) return addresses;
    await delay(ADDRESS_POLL_MS, signal);
  } while (performance.now() < deadline);
  const message =
    "has passed, and the guest has no address. Outside managed networks it needs the guest agent";
  throw new VirtxError("timeout", message, { issues: [{ field: "wait_for_address", message }] });
}
