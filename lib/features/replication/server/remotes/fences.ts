// SPDX-License-Identifier: GPL-2.0-or-later
/** The fence devices of a remote's hosts. Each is one secret, so its password cannot be redirected. */
import type { ApiPorts } from "../../../../api/pipeline/feature_ports.ts";
import type { FenceDevice } from "../../../../model/cluster/fence.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import { awaitPower } from "../../../../model/cluster/power_wait.ts";
import { systemTimers } from "../../../../std/timers.ts";
import { listed } from "../../../../std/listed.ts";
import type * as z from "../../../../wire/zod.ts";
import type { RemoteFenceOptions } from "../../schema/api.ts";
import type { Remote } from "../../schema/objects.ts";
import type { Site } from "../common/site.ts";
import { keySecret, type Remotes } from "./remotes.ts";

interface Login {
  readonly device: FenceDevice;
  readonly password: string;
}

export function fenceSecret(remote: string, host: string): string {
  return `${keySecret(remote)}:${host}`;
}

/** Stores a device once it has proved to belong to its host, or removes it. A dry run contacts nobody. */
export async function setFence(
  site: Site,
  { id, name, peer }: Remote,
  { host: wanted, address, user, password, system, fingerprint }: z.DataOf<typeof RemoteFenceOptions>,
  by: string,
  mode: Mode = {},
): Promise<void> {
  const hosts = peer?.hosts ?? [];
  const [host, other] = hosts.filter((one) => one.name === (wanted ?? one.name));
  if (host === undefined || other !== undefined) {
    const known = listed(hosts.map((one) => one.name)) || "none yet";
    throw new VirtxError("invalid", `Name one host of remote "${name}" with --host; it has ${known}`);
  }
  const secret = fenceSecret(id, host.uuid);
  if (address === "") return await site.secrets.service?.delete(secret, true, mode);
  if (!user || !password) throw new VirtxError("invalid", "A fence device needs a user and a password");
  const device = { host: host.uuid, address, user, system: system ?? host.uuid, fingerprint, poweron: false };
  const login: Login = { device, password };
  if (!mode.isDryRun && await (await switchOf(site, login)).state() === "off") {
    throw new VirtxError(
      "conflict",
      `${address} reports that ${host.name} is off; set the device while it runs`,
    );
  }
  await site.secrets.service?.set(secret, {}, JSON.stringify(login), by, mode);
}

/** Powers all hosts of a remote off, and waits until their devices say so. @throws VirtxError */
export async function fenceRemote(
  site: Site,
  remotes: Remotes,
  remote: Remote | undefined,
  mode: Mode,
): Promise<void> {
  if (!remote?.peer?.hosts.length) throw new VirtxError("conflict", "the hosts of its remote are not known");
  await site.secrets.stored?.refresh();
  const logins: Login[] = [];
  for (const { uuid, name } of remote.peer.hosts) {
    const stored = await remotes.secret(fenceSecret(remote.id, uuid));
    if (stored === undefined) {
      throw new VirtxError("conflict", `host ${name} of remote "${remote.name}" has no fence device`);
    }
    logins.push(JSON.parse(stored));
  }
  if (mode.isDryRun) return;
  await Promise.all(logins.map((login) =>
    powerOff(site, login).catch((error) => {
      throw VirtxError.wrap(error, login.device.address);
    })
  ));
  site.log.warn("the hosts of a remote are powered off", { remote: remote.name });
}

async function powerOff(site: Site, login: Login): Promise<void> {
  const power = await switchOf(site, login);
  if (await power.state() === "off") return;
  const turnOff = (): Promise<void> => power.turn("off");
  const hasFailed = await turnOff().then(() => false, (error) => {
    if (error instanceof VirtxError && error.kind !== "conflict") return true;
    throw error;
  });
  // Without an answer, the command may or may not have arrived.
  await awaitPower(power, "off", { timers: systemTimers, command: hasFailed ? turnOff : undefined });
}

function switchOf(
  { apiPorts }: Site,
  { device, password }: Login,
): ReturnType<Required<ApiPorts>["powerSwitchOf"]> {
  if (apiPorts.powerSwitchOf) return apiPorts.powerSwitchOf(device, password);
  throw new VirtxError("unimplemented", "this build has no support for fence devices");
}
