// SPDX-License-Identifier: GPL-2.0-or-later
import type { Reservation } from "../../../../registry/reservations.ts";
import { Coalescer } from "../../../../std/coalescer.ts";
import type { RemoteSites } from "../../../../vm/ownership/remote_vms.ts";
import { receives } from "../../model/roles.ts";
import { StandingSchema } from "../../schema/protocol.ts";
import type { Site } from "../common/site.ts";
import { QUESTION_MS, type Remotes } from "../remotes/remotes.ts";
import { catchUp } from "../target/reservations.ts";

/** Answers the core's questions about the VMs that are at remotes. */
export class Departures implements Omit<RemoteSites, "isUnused"> {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #passes: Coalescer<void>;

  constructor(site: Site, remotes: Remotes) {
    this.#site = site;
    this.#remotes = remotes;
    this.#passes = new Coalescer(() => catchUp(site, site.replications.cached.values()));
  }

  async catchUp(): Promise<void> {
    await this.#passes.run();
  }

  async sourceOf(vm: string): ReturnType<RemoteSites["sourceOf"]> {
    const record = await this.#site.replications.of(vm);
    if (record === undefined || !receives(record.role)) return undefined;
    return { name: record.name, remote: (await this.#remotes.withId(record.remote))?.name ?? "" };
  }

  async expectsDefinition(vm: string): Promise<boolean> {
    const record = await this.#site.replications.of(vm);
    return record !== undefined && record.role !== "replica";
  }

  async hasVm({ uuid, remoteId }: Reservation): Promise<boolean> {
    const link = await this.#remotes.link(remoteId);
    return (await link.call(`/vms/${uuid}/standing`, {}, StandingSchema, { timeoutMs: QUESTION_MS })).hasVm;
  }
}
