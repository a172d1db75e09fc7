// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import type { Mode, SetMode } from "../../../../model/dry_run.ts";
import { VirtxError } from "../../../../model/error.ts";
import type { FenceOutcome } from "../../schema/fencing.ts";
import type { FenceOutcomes } from "./outcomes.ts";
import {
  type FenceDevice,
  isPoolDevice,
  isSystem,
  type PowerState,
} from "../../../../model/cluster/fence.ts";
import { mention, msg } from "../../../../model/message.ts";
import type { Trusted } from "../../../../pki/trust_expiry.ts";
import { pemBlocks } from "../../../../pki/pem.ts";
import type { ClusterSecrets } from "../../../../secrets/cluster_secrets.ts";
import type { SecretService } from "../../../../secrets/secret_service.ts";
import type { PoolFence } from "./pool_fence.ts";
import type { Presence } from "./ports.ts";
import { type PowerSwitch, powerSwitchOf } from "./power_switch.ts";

/** Dependencies of {@link FenceDevices}. */
export interface FenceDevicesOptions {
  readonly secrets: Pick<ClusterSecrets, "items" | "refresh" | "reveal" | "watch">;
  readonly service: Pick<SecretService, "set" | "delete">;
  /** The UUIDs of all hosts. */
  readonly hosts: () => readonly string[];
  readonly presence: Presence;
  readonly outcomes: Pick<FenceOutcomes, "record" | "of">;
  readonly pool: () => Promise<Pick<PoolFence, "mountClient" | "heartbeat">>;
}

/**
 * The fence devices of a secured cluster. Each is a secret, whose value is its password. So the authority
 * signs where that password is sent, and nobody can change the address without giving the password again.
 * The messages of errors only give the reason.
 */
export class FenceDevices {
  readonly #o: FenceDevicesOptions;

  constructor(options: FenceDevicesOptions) {
    this.#o = options;
  }

  /** As this host has last read them. None if a later version has stored them; the secrets report that. */
  get all(): readonly FenceDevice[] {
    try {
      return this.#o.secrets.items.flatMap(({ fence }) => fence ?? []);
    } catch (error) {
      if (error instanceof VirtxError) return [];
      throw error;
    }
  }

  /** Calls back whenever {@link all} may have changed, until disposed. */
  watch(changed: () => void): Disposable {
    return this.#o.secrets.watch(changed);
  }

  /** As the storage has them now. */
  async list(): Promise<readonly FenceDevice[]> {
    await this.#o.secrets.refresh();
    return this.all;
  }

  /** The same with the outcome of each one's last test or use. */
  async status(): Promise<readonly (FenceDevice & { readonly last?: FenceOutcome })[]> {
    return await this.#o.outcomes.of(await this.list());
  }

  /**
   * Asks a device, and stores it if it belongs to its host.
   * @returns a warning, if there is one
   * @throws VirtxError no_such_host; invalid; as {@link test} and SecretService.set
   */
  async set(given: FenceDevice, password: string, by: string, mode?: SetMode): Promise<string | undefined> {
    const { service, hosts, presence } = this.#o;
    const device = { ...given, authority: given.authority && certificatesIn(given.authority) };
    const { host, system } = device;
    if (!hosts().includes(host)) throw new VirtxError("no_such_host", msg`there is no such host`);
    const rival = hosts().find((other) => other !== host && isSystem(other, system)) ??
      (await this.list()).find((other) => other.host !== host && isSystem(other.system, system))?.host;
    if (rival !== undefined) {
      throw new VirtxError("conflict", msg`the system ${system} is that of host ${presence.nameOf(rival)}`);
    }
    if (isPoolDevice(device)) await (await this.#o.pool()).mountClient(device, password);
    else await this.#judge(device, await powerSwitchOf(device, password));
    return await service.set(secretName(host), { fence: device }, password, by, mode);
  }

  /** @throws VirtxError not_found; as SecretService.delete */
  async remove(host: string, mode?: Mode): Promise<void> {
    if (!(await this.list()).some((device) => device.host === host)) throw none();
    await this.#o.service.delete(secretName(host), true, mode);
  }

  /**
   * Asks the device of a host for the state of the power. Nothing is switched.
   * @throws VirtxError not_found; as {@link PowerSwitch}
   */
  async test(host: string): Promise<PowerState> {
    await this.#o.secrets.refresh();
    const { device, password } = await this.login(host);
    try {
      const state = await this.#ask(device, password);
      await this.#o.outcomes.record(device, "test");
      return state;
    } catch (error) {
      await this.#o.outcomes.record(device, "test", error);
      throw error;
    }
  }

  async #ask(device: FenceDevice, password: string): Promise<PowerState> {
    if (!isPoolDevice(device)) return await this.#judge(device, await powerSwitchOf(device, password));
    await (await this.#o.pool()).heartbeat(device);
    return "on";
  }

  /** @throws VirtxError not_found; unavailable: this host cannot decrypt the password */
  async open(host: string): Promise<{ readonly device: FenceDevice; readonly power: PowerSwitch }> {
    const { device, password } = await this.login(host);
    return { device, power: await powerSwitchOf(device, password) };
  }

  /** Throws as {@link open}. */
  async login(host: string): Promise<{ readonly device: FenceDevice; readonly password: string }> {
    const found = await this.#o.secrets.reveal((items) => items.find(({ fence }) => fence?.host === host));
    const device = found?.item.fence;
    if (found === undefined || device === undefined) throw none();
    return { device, password: found.value };
  }

  async #judge({ host, address }: FenceDevice, power: PowerSwitch): Promise<PowerState> {
    try {
      const state = await power.state();
      if (state !== "off" || !await this.#o.presence.answers(host)) return state;
      throw new VirtxError("conflict", msg`it reports that the host is off, but the host is online`);
    } catch (error) {
      throw VirtxError.wrap(error, address);
    }
  }
}

/** The CA of a device, for the warning before its end. */
export function trustedBy(
  { host, authority = "" }: Pick<FenceDevice, "host" | "authority">,
  hostName: string,
): Trusted {
  const name = mention.host(hostName, host);
  return {
    key: `fence of ${host}`,
    pem: authority,
    what: msg`the CA of the fence device of host ${name}`,
    subject: `host:${host}`,
    remedy: msg`Give the device its successor with [virtx host fence set ${name}]`,
  };
}

/** The names that people give to secrets have no colon. */
function secretName(host: string): string {
  return `fence:${host}`;
}

function none(): VirtxError {
  return new VirtxError("not_found", msg`it has no fence device; add one with [virtx host fence set]`);
}

/** Leaves out all else that the file had, such as a private key. @throws VirtxError invalid */
function certificatesIn(text: string): string {
  try {
    const certificates = pemBlocks(text.replaceAll("\r", "") + "\n").map((pem) =>
      new X509Certificate(pem).toString()
    );
    if (certificates.length > 0) return certificates.join("");
  } catch {
    // It is refused below.
  }
  throw new VirtxError("invalid", msg`the CA certificates must be in PEM format`);
}
