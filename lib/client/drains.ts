// SPDX-License-Identifier: GPL-2.0-or-later
import type { DrainedVm, DrainOptions } from "../model/drain.ts";
import type { Fields } from "../std/fields.ts";
import { type Cluster, withQuery } from "./cluster.ts";
import { fieldsOf } from "./fields.ts";

/** A VM in a drain. A later version may have other states. */
export interface DrainItem extends Omit<DrainedVm, "state"> {
  readonly state: string;
}

/** A drain as the client needs it, see DrainReport. */
export interface DrainStatus {
  readonly phase: string;
  readonly problem: string;
  readonly vms: readonly DrainItem[];
  readonly guests: readonly string[];
}

/** A preview asks the targets about each VM. */
const PREVIEW_MS = 300_000;

/** What a drain would do with each VM of a host. */
export async function previewDrain(
  { server }: Cluster,
  host: string,
  options: DrainOptions,
): Promise<readonly DrainItem[]> {
  const path = `/hosts/${host}/drain?dry_run=true`;
  const { body } = await server.request("POST", path, options, { timeoutMs: PREVIEW_MS });
  return fieldsOf(body, "the preview of the drain").list("vms").map(readItem);
}

/** Puts a host into maintenance. Resolves when its drain has begun. */
export async function beginDrain(
  cluster: Cluster,
  host: string,
  options: DrainOptions,
): Promise<DrainStatus> {
  return readStatus((await cluster.change("POST", `/hosts/${host}/drain`, options)).body);
}

/** Ends the maintenance of a host. Resolves when it has begun to restore its VMs. */
export async function beginResume(cluster: Cluster, host: string, bringsBack: boolean): Promise<DrainStatus> {
  const path = withQuery(`/hosts/${host}/drain`, { bringback: String(bringsBack) });
  return readStatus((await cluster.change("DELETE", path, undefined)).body);
}

/** The last drain of a host. @throws VirtxError not_found if it has had none */
export async function drainOf({ server }: Cluster, host: string): Promise<DrainStatus> {
  return readStatus((await server.request("GET", `/hosts/${host}/drain`)).body);
}

function readStatus(body: unknown): DrainStatus {
  const drain = fieldsOf(body, "the drain");
  return {
    phase: drain.text("phase"),
    problem: drain.text("problem"),
    vms: drain.list("vms").map(readItem),
    guests: drain.texts("guests"),
  };
}

function readItem(item: Fields): DrainItem {
  return {
    vm: item.text("vm"),
    name: item.text("name"),
    state: item.text("state"),
    host: item.text("host"),
    reason: item.text("reason"),
    interrupted: item.flag("interrupted"),
  };
}
