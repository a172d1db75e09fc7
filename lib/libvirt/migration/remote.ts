// SPDX-License-Identifier: GPL-2.0-or-later
import type { HostObject } from "../../domain_xml/host_objects.ts";
import { VirtxError } from "../../model/error.ts";
import type { Connection } from "../bindings/connection.ts";
import { compareCpu, type CpuComparison } from "../bindings/cpu.ts";
import { settlesWithin } from "../../std/timeout.ts";
import {
  defineWith,
  type Domain,
  type KnownDomain,
  knownDomains,
  type StateReason,
  undefineFlags,
  type UndefineOptions,
  withDomain,
} from "../bindings/domain.ts";
import { requireObject } from "../bindings/host_objects.ts";
import type { DomainJob } from "../bindings/job.ts";
import { activeNetworks } from "../bindings/network.ts";
import * as node from "../bindings/node.ts";

/** How long a call may take. Calls that end a guest wait for its QEMU. */
const CALL_MS = 5_000, END_MS = 15_000;

/**
 * The libvirt of another host, on a separate connection. The methods are those of {@link Hypervisor} with the
 * same names. After a call that was not answered in time (`timeout`), all others are refused.
 */
export class RemoteLibvirt {
  readonly #connection: Connection;
  readonly #uri: string;

  constructor(connection: Connection, uri: string) {
    this.#connection = connection;
    this.#uri = uri;
  }

  capabilities(): Promise<string> {
    return this.#ask("get its capabilities", node.capabilities);
  }

  hypervisorVersion(): Promise<number> {
    return this.#ask("get its hypervisor's version", node.hypervisorVersion);
  }

  domainCapabilities(guest: node.GuestKind): Promise<string> {
    return this.#ask("get its domain capabilities", (c) => node.domainCapabilities(c, guest));
  }

  compareCpu(cpuXml: string, guest: node.GuestKind): Promise<CpuComparison> {
    return this.#ask("compare CPUs", (c) => compareCpu(c, cpuXml, guest));
  }

  activeNetworks(): Promise<string[]> {
    return this.#ask("list its networks", activeNetworks);
  }

  requireObject(object: HostObject): Promise<void> {
    return this.#ask(`find the ${object.kind} "${object.name}"`, (c) => requireObject(c, object));
  }

  domains(): Promise<KnownDomain[]> {
    return this.#ask("list its domains", knownDomains);
  }

  isActive(uuid: string): Promise<boolean> {
    return this.#askDomain("get the state of", uuid, (domain) => domain.isActive());
  }

  state(uuid: string): Promise<StateReason> {
    return this.#askDomain("get the state of", uuid, (domain) => domain.state());
  }

  job(uuid: string): Promise<DomainJob | undefined> {
    return this.#askDomain("get the job of", uuid, (domain) => domain.job());
  }

  abortJob(uuid: string): Promise<void> {
    return this.#askDomain("abort the job of", uuid, (domain) => domain.abortJob());
  }

  liveXml(uuid: string): Promise<string> {
    return this.#askDomain("get the XML of", uuid, (domain) => domain.liveXml());
  }

  resume(uuid: string): Promise<void> {
    return this.#askDomain("resume", uuid, (domain) => domain.resume());
  }

  destroy(uuid: string, o: { graceful: boolean }): Promise<void> {
    return this.#askDomain("destroy", uuid, (domain) => domain.destroy(o.graceful), END_MS);
  }

  /** Defines a domain as an offline migration would. Returns false if libvirt has one with this UUID. */
  async defineNew(uuid: string, xml: string): Promise<boolean> {
    if ((await this.domains()).some((known) => known.uuid === uuid)) return false;
    await this.#ask(`define domain ${uuid} there`, async (connection) => {
      using _domain = await defineWith(connection, xml, 0);
    }, END_MS);
    return true;
  }

  async undefine(uuid: string, o: UndefineOptions = {}): Promise<void> {
    const flags = undefineFlags(await this.#ask("get its driver", node.driverType), o);
    await this.#askDomain("undefine", uuid, (domain) => domain.undefine(flags));
  }

  #askDomain<T>(
    what: string,
    uuid: string,
    task: (domain: Domain) => Promise<T>,
    ms = CALL_MS,
  ): Promise<T> {
    return this.#ask(`${what} domain ${uuid} there`, (connection) => withDomain(connection, uuid, task), ms);
  }

  async #ask<T>(what: string, task: (connection: Connection) => Promise<T>, ms = CALL_MS): Promise<T> {
    const connection = this.#connection;
    const whole = `Cannot ${what}, ${this.#uri}`;
    const asked = task(connection);
    if (!await settlesWithin(ms, asked)) {
      const late = new VirtxError("timeout", `${whole}: no answer within ${ms / 1000} s`);
      connection.retire(late);
      throw late;
    }
    try {
      return await asked;
    } catch (error) {
      throw VirtxError.wrap(error, whole);
    }
  }
}
